package simulation

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/system/command"
)

// hooks are those of a cluster that has some.
var hooks = shipped.Hooks

// hookTimeout returns how long a hook may take, or 0 without hooks.
func (c *cluster) hookTimeout() time.Duration {
	if len(c.base.Hooks) == 0 {
		return 0
	}
	return c.base.Hooks[0].Timeout
}

// diary is what the hooks of a process were told. It is safe for concurrent use.
type diary struct {
	p *process

	mu      sync.Mutex // guards all following fields
	rand    *rand.Rand
	running map[string]bool             // by address
	last    map[string]config.HookEvent // by address: the last event of an ownership
	fitness map[string]config.HookEvent // by address: the last event of its fitness
	earlier map[string]earlierEvent     // by address
	failed  map[string]int              // by address: the runs in a row that have not attached it
}

func newDiary(p *process, seed uint64) *diary {
	return &diary{
		p: p, rand: rand.New(rand.NewPCG(seed, 9)), earlier: map[string]earlierEvent{}, failed: map[string]int{},
		running: map[string]bool{}, last: map[string]config.HookEvent{}, fitness: map[string]config.HookEvent{},
	}
}

var errHook = errors.New("exit status 1")

// run is a program that takes some time, fails, or hangs. It notes what it is told.
func (d *diary) run(ctx context.Context, args, env []string) command.Result {
	if err := d.p.gate.pass(); err != nil {
		return command.Result{Err: err}
	}
	told := toldBy(env)
	d.judgeProgram(args, told["ADDRESS"])
	takes, fails := d.begin(told)
	select {
	case <-time.After(takes):
	case <-ctx.Done():
		fails = context.Cause(ctx)
	}
	d.end(told, fails)
	return command.Result{Err: fails}
}

// toldBy returns the variables of a hook's environment, without their prefix.
func toldBy(env []string) map[string]string {
	told := map[string]string{}
	for _, v := range env {
		if name, value, ok := strings.Cut(v, "="); ok {
			told[strings.TrimPrefix(name, "CONSUL_VIP_HOOK_")] = value
		}
	}
	return told
}

// attaches reports whether a hook runs to attach an address with bind = false.
func attaches(told map[string]string) bool {
	return told["EVENT"] == string(config.HookAcquired) && told["INTERFACE"] == ""
}

// judgeProgram checks that the program is the one that is configured. An address that is not
// configured any more keeps its own.
func (d *diary) judgeProgram(args []string, addr string) {
	c, h := d.p.host.cluster, d.p.host
	c.mu.Lock()
	defer c.mu.Unlock()
	known := c.theme == followedFaults && c.log.elapsed()-h.reloaded > sec
	if _, configured := h.vip(netip.MustParseAddr(addr)); known && configured && !slices.Equal(args, h.config.Hooks[0].Command) {
		c.violate("%s runs %q, which is not configured any more", d.p.name, args)
	}
}

// toldFitness returns the last event of an address's fitness.
func (d *diary) toldFitness(addr netip.Addr) config.HookEvent {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.fitness[addr.String()]
}

// runsFor reports whether the program of a hook runs for an address.
func (d *diary) runsFor(addr netip.Addr) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.running[addr.String()]
}

// begin judges what a program is told.
func (d *diary) begin(told map[string]string) (takes time.Duration, fails error) {
	addr, event := told["ADDRESS"], config.HookEvent(told["EVENT"])
	d.mu.Lock()
	defer d.mu.Unlock()
	c := d.p.host.cluster
	c.log.add(d.p.name, "hook: %s %s (%s)", event, addr, told["REASON"])
	if d.running[addr] {
		c.violate("%s runs two hooks of %s at once", d.p.name, addr)
	}
	d.running[addr] = true
	before := cmp.Or(d.last[addr], d.earlier[addr].event)
	known := before != "" && told["SKIPPED"] == "0" // else anything may have come before
	switch event {
	case config.HookFit, config.HookUnfit:
		d.fitness[addr] = event
	case config.HookPreRelease:
		if known && before != config.HookAcquired && !d.excused(addr) {
			c.violate("%s prepares to release %s after %s", d.p.name, addr, before)
		}
	case config.HookAcquired:
		again := told["INTERFACE"] == "" || strings.HasPrefix(told["REASON"], "it was not given away") ||
			(d.last[addr] == "" && told["REASON"] == "address adopted")
		if known && before == config.HookAcquired && !again && !d.excused(addr) { // without an interface a hook is to succeed
			c.violate("%s acquired %s twice", d.p.name, addr)
		}
		d.last[addr] = event
	default:
		if known && before != config.HookAcquired && !d.excused(addr) {
			c.violate("%s: %s of %s after %s", d.p.name, event, addr, before)
		}
		d.last[addr] = event
	}
	takes = pick(d.rand, 0, ms, 20*ms, 20*ms, c.hookTimeout()/2, time.Hour)
	if event == c.hangsAt {
		takes = time.Hour
	}
	if d.rand.IntN(4) == 0 {
		fails = errHook
	}
	if attaches(told) && d.failed[addr] >= 2 { // a third failure could move the address, and the judges know of no fault
		return 0, nil
	}
	return takes, fails
}

func (d *diary) end(told map[string]string, result error) {
	addr := told["ADDRESS"]
	d.mu.Lock()
	defer d.mu.Unlock()
	d.running[addr] = false
	switch {
	case !attaches(told):
	case result == nil:
		d.failed[addr] = 0
	default:
		d.failed[addr]++
	}
}
