package keepalived

import (
	"bufio"
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/needs"
)

var oracleFiles = flag.Uint64("oracle-files", 40, "how many generated configurations TestOracle compares")

func needsKeepalived(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("keepalived needs root")
	}
	needs.Program(t, "keepalived")
	needs.Program(t, "ip")
}

// TestOracle compares the result with what the real keepalived reads from generated files.
func TestOracle(t *testing.T) {
	needsKeepalived(t)
	program, err := filepath.EvalSymlinks("/bin/true") // keepalived resolves the path
	require.NoError(t, err)
	for seed := range *oracleFiles {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			dir, files := t.TempDir(), generate(seed, program)
			for name, text := range files {
				require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
			}
			result, err := Import(files["main.conf"], Source{Name: "main.conf", Dir: dir, ID: "h1", Root: os.DirFS("/")})
			require.NoError(t, err)
			o := oracle{t: t, dump: dumpOf(t, dir), cfg: load(t, result), result: result}
			o.compare()
			if t.Failed() {
				t.Logf("%v\n%s", files, result.HCL)
			}
		})
	}
}

// TestOracleOfKeywords puts each keyword into each block, and compares where the real keepalived knows it.
func TestOracleOfKeywords(t *testing.T) {
	needsKeepalived(t)
	keywords := slices.DeleteFunc(slices.Sorted(maps.Keys(homes)), func(k string) bool { return strings.HasSuffix(k, "*") })
	keywords = append(keywords, "vrrp_strict", "vrrp_down_timer_adverts", "garp_master_refresh", "unicast_src_ip", "smtp_server")
	known := map[string][]string{}
	for _, block := range []string{"global_defs", "vrrp_instance", "vrrp_sync_group", kindScript, kindProcess} {
		var text strings.Builder
		for n, keyword := range keywords {
			fmt.Fprintf(&text, "%s b%d {\n%s 1\n}\n", block, n, keyword)
		}
		file := filepath.Join(t.TempDir(), "main.conf")
		require.NoError(t, os.WriteFile(file, []byte(text.String()), 0o600))
		cmd := exec.CommandContext(t.Context(), "keepalived", "--config-test", "-f", file)
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		out, _ := cmd.CombinedOutput() // it fails, because of the unknown keywords
		for _, keyword := range keywords {
			if !strings.Contains(string(out), "Unknown keyword '"+keyword+"'") {
				known[keyword] = append(known[keyword], block)
			}
		}
	}
	require.Greater(t, len(known), 50)
	for keyword, blocks := range known { // the others are of the top level, or of a later version
		assert.ElementsMatch(t, blocks, slices.DeleteFunc(slices.Clone(homes.of(keyword)), func(b string) bool { return b == topLevel }), keyword)
	}
}

// host runs keepalived on three interfaces, and makes it log its configuration.
const host = `
for n in 0 1 2; do
	printf 'link add eth%s up type veth peer name peer%s\nlink set peer%s up\naddress add 10.77.%s.1/24 dev eth%s\n' $n $n $n $n $n
done | ip -batch - &&
keepalived --dont-fork --vrrp --log-console --no-syslog --dump-conf --config-id=h1 -f "$PWD/main.conf" -p "$PWD/pid" -r "$PWD/vrrp.pid"
exit`

// timestamp matches the start of keepalived's log lines.
var timestamp = regexp.MustCompile(`^\w{3} \w{3} [ \d]\d \d\d:\d\d:\d\d \d{4}: `)

// dumpOf returns what keepalived reads from main.conf in a directory. It runs in namespaces of its
// own, which end with the shell.
func dumpOf(t *testing.T, dir string) section {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", host)
	cmd.Dir = dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID}
	stderr, err := cmd.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	defer func() {
		cancel()
		_ = cmd.Wait() // it was killed
	}()
	var log strings.Builder
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		switch line := timestamp.ReplaceAllString(lines.Text(), ""); {
		case line == "------< Interfaces >------":
			return section(log.String())
		case line == "Startup complete", strings.HasPrefix(line, "Starting VRRP child"):
			// The parent process logs these at any point of its child's dump.
		default:
			log.WriteString(line + "\n")
		}
	}
	require.Fail(t, "keepalived did not log its configuration", log.String())
	return ""
}

// section is a part of keepalived's dump.
type section string

// below returns the lines that are indented below the first line that begins with a text.
func (s section) below(head string) section {
	indent := head[:len(head)-len(strings.TrimLeft(head, " "))]
	match := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(head) + `.*\n((?:` + indent + ` .*\n)*)`).FindStringSubmatch(string(s))
	if match == nil {
		return ""
	}
	return section(match[1])
}

// value returns the text after "key = ", or "".
func (s section) value(key string) string {
	_, rest, _ := strings.Cut(string(s), "   "+key+" = ")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

// rows returns the words of each line.
func (s section) rows() (rows [][]string) {
	for line := range strings.Lines(string(s)) {
		rows = append(rows, strings.Fields(line))
	}
	return rows
}

// oracle compares one result with keepalived's dump.
type oracle struct {
	t      *testing.T
	dump   section
	cfg    *config.Config
	result Result
}

func (o oracle) compare() {
	var served []netip.Addr
	var notifies []string
	for n := range 5 {
		name := fmt.Sprint("I", n)
		i := o.dump.below(" VRRP Instance = " + name)
		vips := o.addresses(i)
		for _, v := range vips {
			served = append(served, v.Addr())
			group := i.value("Sync group")
			if group == "" && len(vips) > 1 {
				group = name
			}
			assert.Equal(o.t, group, v.Group, "group of %s", v.Addr())
		}
		if name == "I1" && vips[0].Group == "G" && o.warned("a group has one priority") {
			assert.NotEqual(o.t, o.placement(o.dump.below(" VRRP Instance = I0")), o.placement(i), "a needless warning")
		} else {
			assert.Equal(o.t, o.placement(i), fmt.Sprint(ownerPriority-vips[0].Priority, vips[0].PreemptDelay), "priority and preemption of %s", name)
		}
		if vips[0].Group != "G" {
			want := cmp.Or(hostCheckFor(defaultMissedAdverts*o.advertInterval(i)), config.HostCheck{Interval: config.DefaultHostCheckInterval, Misses: config.DefaultHostCheckMisses})
			assert.Equal(o.t, want, vips[0].HostCheck, "host check of %s", name)
		}
		o.checks(name, vips[0])
		notifies = append(notifies, i.value("Master state transition script"))
	}
	assert.Len(o.t, o.cfg.VIPs, len(served))
	notifies = append(notifies, o.dump.below(" VRRP Sync Group = G").value("Master state transition script"))
	var hooks []string
	for _, h := range o.cfg.Hooks {
		hooks = append(hooks, strings.Join(o.runs(h.Command, h.User), ", uid:gid "))
	}
	assert.ElementsMatch(o.t, slices.DeleteFunc(notifies, func(s string) bool { return s == "" }), hooks)
}

// addresses finds the vip for each address of an instance.
func (o oracle) addresses(i section) (vips []config.VIP) {
	for _, row := range (i.below("   Virtual IP (") + i.below("   Virtual IP Excluded")).rows() { // ADDRESS dev NAME ...
		prefix, err := config.ParseAddress(row[0])
		require.NoError(o.t, err)
		at := slices.IndexFunc(o.cfg.VIPs, func(v config.VIP) bool { return v.Prefix == prefix })
		require.GreaterOrEqual(o.t, at, 0, "%s is missing from\n%s", prefix, o.result.HCL)
		assert.Equal(o.t, row[2], o.cfg.VIPs[at].Interface, "interface of %s", prefix)
		vips = append(vips, o.cfg.VIPs[at])
	}
	require.NotEmpty(o.t, vips, "no address in the dump %q", i)
	return vips
}

// placement returns the priority of an instance, and its delay as [config.VIP] has it.
func (o oracle) placement(i section) string {
	var delay time.Duration
	if i.value("Preempt") == "enabled" {
		delay = max(o.seconds(i.value("Preempt delay")), time.Second)
	}
	return fmt.Sprint(i.value("Priority"), " ", delay)
}

// checks compares the scripts that an instance and the rest of its sync group track.
func (o oracle) checks(instance string, v config.VIP) {
	members := []string{instance + ","}
	if v.Group == "G" {
		members = []string{"I0,", "I1,"}
	}
	weighted := false
	for n := range 4 {
		name := fmt.Sprint("s", n)
		script := o.dump.below(" VRRP Script = " + name)
		trackers := slices.DeleteFunc(script.below("   Tracking instances").rows(), func(row []string) bool { // NAME, weight N
			return !slices.Contains(members, row[0])
		})
		require.Equal(o.t, len(trackers) > 0, slices.Contains(v.Require, name), "%s requires %s in\n%s", v.Addr(), name, o.result.HCL)
		if len(trackers) == 0 {
			continue
		}
		weighted = weighted || !slices.ContainsFunc(trackers, func(row []string) bool { return row[2] == "0" })
		k := o.cfg.Checks[slices.IndexFunc(o.cfg.Checks, func(k config.Check) bool { return k.Name == name })]
		assert.Equal(o.t, []string{script.value("Command"), script.value("Script uid:gid")}, o.runs(k.Command, k.User))
		interval, timeout := o.seconds(script.value("Interval")), o.seconds(script.value("Timeout"))
		assert.InDelta(o.t, cmp.Or(timeout, interval), k.Timeout, float64(timeoutMargin), "timeout of %s", name)
		assert.Equal(o.t, interval, k.Interval, "interval of %s", name)
	}
	assert.Equal(o.t, len(v.Require) > 0 && !weighted, v.WhenNoneFit == config.NoneFitRelease, "release of %s", v.Addr())
	assert.True(o.t, !weighted || o.warned("there are no weights"), "a warning of the weights of %s", v.Addr())
}

// runs returns a command and the UID:GID of its user, as keepalived's dump has them.
func (o oracle) runs(command []string, key string) []string {
	name, groupName, hasGroup := strings.Cut(cmp.Or(key, "root"), ":")
	account, err := user.Lookup(name)
	require.NoError(o.t, err)
	if hasGroup {
		group, err := user.LookupGroup(groupName)
		require.NoError(o.t, err)
		account.Gid = group.Gid
	}
	return []string{quoted(command), account.Uid + ":" + account.Gid}
}

func (o oracle) advertInterval(i section) time.Duration {
	value := i.value("Advert interval")
	if strings.HasSuffix(value, "milli-sec") {
		return o.seconds(value) / 1000
	}
	return o.seconds(value)
}

// seconds reads a value such as "2.5 secs", or "" for none.
func (o oracle) seconds(value string) time.Duration {
	number, _, _ := strings.Cut(value, " ")
	s, err := strconv.ParseFloat("0"+number, 64)
	require.NoError(o.t, err)
	return fromSeconds(s)
}

func (o oracle) warned(text string) bool {
	return slices.ContainsFunc(o.result.Warnings, func(w Warning) bool { return strings.Contains(w.Text, text) })
}

// quoted formats a command as keepalived's dump does.
func quoted(command []string) string { return "'" + strings.Join(command, "' '") + "'" }
