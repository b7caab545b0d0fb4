package keepalived

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// generator writes a configuration that keepalived runs on a host with eth0, eth1 and eth2.
type generator struct {
	*rand.Rand
	program   string            // of all scripts
	files     map[string]string // by name; main.conf includes the others
	addresses int
}

func generate(seed uint64, program string) map[string]string {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), program: program, files: map[string]string{}}
	parts := []string{"$NET=10.77.0", g.pick("", "", "", "", g.block("global_defs", "vrrp_strict"))}
	for n := range 4 {
		parts = append(parts, g.block(fmt.Sprint("vrrp_script s", n), "script "+g.script(),
			g.pick("", "", "weight 5", "weight -20", "weight 0", "weight -20;", "weight 0.5", "weight 300"),
			g.pick("", "interval 2", "interval 0", "interval 3;"), g.pick("", "timeout 2", "timeout 10"), g.pick("", "", "user bin", "user bin adm", "user root")))
	}
	if g.IntN(2) == 0 {
		parts = append(parts, g.block("vrrp_sync_group G", g.block("group", "I0", "I1"),
			g.pick("", "sync_group_tracking_weight"), g.pick("", g.tracks()), "notify_master "+g.script()))
	}
	for n := range 5 {
		parts = append(parts, g.instance(n))
	}
	parts = append(parts, g.block("global_defs", g.pick("", "script_user daemon", "script_user daemon adm"), g.pick("", "vrrp_version 3")))
	g.files["main.conf"] = strings.Join(parts, "\n") + "\n"
	return g.files
}

func (g *generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

// block writes a block in one of several styles, and may move its lines to an included file.
func (g *generator) block(head string, lines ...string) string {
	body := strings.Join(lines, g.pick("\n", "\n\t", "\r\n", " # a comment\n", "\n! another\n\n"))
	if g.IntN(6) == 0 {
		name := fmt.Sprint("part", len(g.files))
		g.files[name+".inc"], body = body+"\n", "include "+name+g.pick(".inc", ".*", ".{inc,none}")
	}
	return head + g.pick(" {\n", "\n{\n") + body + "\n}"
}

func (g *generator) instance(n int) string {
	lines := []string{
		"interface " + g.pick("eth0", "eth1", `"eth0"`),
		fmt.Sprint("virtual_router_id ", n+1),
		g.block("virtual_ipaddress", g.address(), g.pick("", g.address()), g.pick("", "", g.address6())),
		g.pick("", "", g.block("virtual_ipaddress_excluded", g.address(), g.address6())),
		g.pick("", g.tracks()),
		g.pick("", "notify_master "+g.script()+g.pick("", "", " bin", " bin adm", " root")),
		g.pick("", "advert_int 0.1", "advert_int 0.25", "advert_int 1.5"), g.pick("", "", "version 2", "version 3"),
	}
	for range g.IntN(6) {
		lines = append(lines, g.pick("", "", "", "@h1 ", "@h2 ", "@^h2 ")+g.pick(
			"state MASTER", "state BACKUP", "state master", "priority 255", fmt.Sprint("priority ", 1+g.IntN(254)), "priority 150",
			"nopreempt", "nopreempt", "preempt", "preempt_delay 30", "preempt_delay 2.5", "preempt_delay 0", "strict_mode off", "strict_mode"))
	}
	g.Shuffle(len(lines), func(a, b int) { lines[a], lines[b] = lines[b], lines[a] })
	return g.block(fmt.Sprint("vrrp_instance I", n), lines...)
}

func (g *generator) address() string {
	g.addresses++
	return fmt.Sprint(g.pick("10.77.0.", "${NET}."), 10+g.addresses, g.pick("", "/24", "/32"), g.pick("", "", " dev eth2", " scope global dev eth1"))
}

func (g *generator) address6() string {
	g.addresses++
	return fmt.Sprint(g.pick("fd77::", "FD77:0::"), g.addresses, g.pick("", "/64"))
}

// tracks lists scripts, of which s4 is undefined.
func (g *generator) tracks() string {
	entry := func() string {
		return fmt.Sprint("s", g.IntN(5), g.pick("", "", "", "", " weight 0", " weight 7", " weight 7;", " weight x", " weight 300"))
	}
	return g.block("track_script", entry(), g.pick("", entry()))
}

func (g *generator) script() string {
	text := g.program
	for range g.IntN(5) {
		text += " " + g.pick("-x", "pa$word", "$NET x", "${NET}.1", "${NONE}", "$${NONE}", "pa;ss", "?a=1&b=(2)", "|", ">x", "`x`", "*", "a#b", "a!b",
			"'a b'", `\"c d\"`, `a\tb`, `a\nb`, `a\\tb`, `'a\tb'`, `a\\\\b`, `a\\ b`, `\x41`, `\\x4a-`, `\101`, `\\cA`, `\q`, `it\\'s`, "''", "{a}", "%{a}", "\u00e9")
	}
	if text == g.program {
		return text + g.pick("", `\ a`)
	}
	return `"` + text + `"`
}
