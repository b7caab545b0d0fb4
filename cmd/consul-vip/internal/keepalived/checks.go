package keepalived

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/config"
)

// track is something on which a vrrp_instance depends.
type track struct {
	kind    string // the keyword: track_script, track_process or track_interface
	name    string
	line    int
	weight  string // "": that of the script or process
	reverse bool
}

// tracksOf reads a list of what is tracked.
func tracksOf(list *directive) (tracks []track) {
	for _, d := range list.block {
		t := track{kind: list.keyword(), name: d.keyword(), line: d.line, reverse: slices.Contains(d.words, "reverse")}
		if at := slices.Index(d.words, "weight"); at >= 0 && at+1 < len(d.words) {
			t.weight = d.words[at+1]
		}
		tracks = append(tracks, t)
	}
	return tracks
}

// requirement is what the addresses of an instance require.
type requirement struct {
	names       []string
	whenNoneFit config.WhenNoneFit
}

// require makes checks of what an instance tracks. In keepalived, something without a weight
// takes the addresses down where it fails, on all hosts if need be; with a weight, one host
// keeps them.
func (c *converter) require(i *instance) (r requirement, err error) {
	links, tracks := i.links(), i.tracks
	if len(links) > 1 {
		tracks = slices.Concat(tracks, links) // keepalived takes all addresses down when one of them fails
	}
	weighted := false
	for _, t := range tracks {
		if t.kind == "track_interface" && len(links) == 1 && links[0].name == t.name {
			continue // the agent watches the link of an address by itself
		}
		k, err := c.check(t)
		switch {
		case errors.Is(err, errUndefined):
			i.note("line %d, %s: %v.", t.line, t.name, err)
			continue
		case err != nil:
			return r, err
		case t.reverse || k.reverse:
			i.note("line %d, %s reverse: a check cannot be reversed.", t.line, t.name)
			continue
		case slices.Contains(r.names, k.Name):
			continue
		}
		r.names = append(r.names, k.Name)
		if weight := cmp.Or(t.weight, k.weight); weight != "" && weight != "0" {
			weighted = true
			i.note("line %d, %s weight %s: there are no weights. Where this fails, the address goes to another host, whatever the priorities.", t.line, t.name, weight)
		}
	}
	if len(r.names) > 0 && !weighted {
		r.whenNoneFit = config.NoneFitRelease
	}
	return r, nil
}

// errUndefined means that something is tracked, and the file does not say what it is.
var errUndefined = errors.New("the file does not say what this is")

// check returns the check for something that is tracked. It makes each once.
func (c *converter) check(t track) (*check, error) {
	key := t.kind + " " + t.name
	if k := c.checks[key]; k != nil {
		return k, nil
	}
	var k *check
	var err error
	switch t.kind {
	case "track_interface":
		k, err = carrier(t)
	case "track_script":
		k, err = describe(c.scripts, t.name)
	case "track_process":
		k, err = describe(c.processes, t.name)
	}
	if err != nil {
		return nil, err
	}
	k.Name = c.unique(t.name)
	c.checks[key] = k
	c.out.checks = append(c.out.checks, k)
	return k, nil
}

// unique makes a name that no other check and no hook has.
func (c *converter) unique(name string) string {
	name = segment(name)
	unique := name
	for n := 2; c.names[unique]; n++ {
		unique = fmt.Sprintf("%s-%d", name, n)
	}
	c.names[unique] = true
	return unique
}

// carrier checks that a link has a carrier.
func carrier(t track) (*check, error) {
	iface, err := interfaceName(t.name)
	if err != nil {
		return nil, fmt.Errorf("line %d: %w", t.line, err)
	}
	k := newCheck(t.line, t.kind+" "+t.name)
	k.Command = []string{"grep", "-q", "1", "/sys/class/net/" + iface + "/carrier"}
	return k, nil
}

// newCheck returns a check with the defaults of keepalived.
func newCheck(line int, title string) *check {
	return &check{title: fmt.Sprintf("%s, line %d", title, line), Check: config.Check{Interval: time.Second, Rise: 1, Fall: 1}}
}

// describe makes a check of the vrrp_script or vrrp_track_process with a name.
func describe(list []*directive, name string) (*check, error) {
	at := slices.IndexFunc(list, func(d *directive) bool { return d.argument() == name })
	if at < 0 {
		return nil, errUndefined
	}
	k := newCheck(list[at].line, list[at].String())
	for _, s := range list[at].block {
		if err := k.setting(s); err != nil {
			return nil, fmt.Errorf("line %d: %w", s.line, err)
		}
	}
	if k.Command == nil && k.TCP == "" {
		return nil, fmt.Errorf("line %d: %s does not say what to run", list[at].line, list[at])
	}
	k.limit()
	return k, nil
}

// setting reads a directive of a vrrp_script or a vrrp_track_process.
func (k *check) setting(s *directive) (err error) {
	switch s.keyword() {
	case "script":
		err = k.script(s)
	case "process":
		k.Command = process(s.words[1:])
		k.notes = append(k.notes, hidden)
	case "interval":
		k.Interval, err = seconds(s, 100*time.Millisecond)
	case "timeout":
		k.Timeout, err = seconds(s, time.Millisecond)
	case "rise":
		k.Rise, err = runs(s)
	case "fall":
		k.Fall, err = runs(s)
	case "weight":
		k.weight, k.reverse = s.argument(), k.reverse || slices.Contains(s.words, "reverse")
	case "init_fail", "full_command": // as always here
	default:
		k.reverse = k.reverse || s.keyword() == "quorum_max" && s.argument() == "0" // the process must not run
		k.notes = append(k.notes, leftOut(s))
	}
	return err
}

// runs reads rise and fall. keepalived takes 0 for 1.
func runs(d *directive) (int, error) {
	n, err := number(d, 0, 1<<30)
	return min(max(n, 1), 100), err
}

// limit makes the timeout shorter than the interval. In keepalived, it is the interval if the
// file does not say otherwise.
func (k *check) limit() {
	most := k.Interval - k.Interval/10
	if k.Timeout > k.Interval {
		k.notes = append(k.notes, fmt.Sprintf("The timeout was %s, and must be less than the interval here.", k.Timeout))
	}
	if k.Timeout == 0 || k.Timeout > most {
		k.Timeout = most
	}
}
