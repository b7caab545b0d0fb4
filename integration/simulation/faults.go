package simulation

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// fault is one fault of a round. Everything about it was drawn from the seed.
type fault struct {
	number int // in its cluster, from 1
	kind   *kind
	at     time.Duration // since the round began
	lasts  time.Duration
	host   int // by position
	peer   int // another host
	addr   int // by position
	draw   uint64
}

// kind is a kind of fault.
type kind struct {
	name   string
	weight int
	// shortest and longest are how long it lasts, or lengths are.
	shortest, longest time.Duration
	lengths           []time.Duration
	// begin makes the fault, and returns what ends it; nil: it ends by itself.
	begin func(c *cluster, f fault) (end func())
	// cause decides the bound. With sparesOwners, an owner that it does not end must go on while no other host can
	// serve. While a fault blocks, the addresses that it affects have the excuse that names its kind.
	cause        availability.Cause
	sparesOwners bool
	blocks       bool
	// aims returns the only host that it concerns; nil: it may concern all.
	aims func(*cluster, fault) *host
	// pair: it concerns the fault's peer too.
	pair bool
	// strain returns how it makes a station slow; nil: it does not.
	strain func(*cluster, fault) strain
	// exits are the exit codes that it explains.
	exits []int
	// machine: it concerns a whole machine, which has one of these at a time.
	machine bool
	// server: that machine is one of Consul's servers.
	server bool
	// address: it concerns one address only. ends is how many instances may end by
	// themselves because of it.
	address bool
	ends    int
	// erases: it frees the lock and replaces its record, so that the owner cannot write a last one.
	erases bool
	// late: requests to Consul may be carried out long after they were made.
	late bool
	// bearable is how long it may last without any address moving; nil: it may move
	// some at once.
	bearable func(c *config.Config) time.Duration
	// followed: it changes what should be, and the cluster settles while it lasts.
	followed bool
	// outage: it is a case of on_outage = "keep", and checks that itself.
	outage bool
	// cutsOnly: nothing else happens in that outage.
	cutsOnly bool
}

// scripted reports whether the kind is never drawn. It belongs to a test, which judges availability itself.
func (k *kind) scripted() bool { return k.weight == 0 }

// onlyConsul reports whether the kind is no more than a Consul that does not answer.
func (k *kind) onlyConsul() bool {
	return k.cause == availability.NoConsul && !k.blocks && (!k.outage || k.cutsOnly)
}

// String names the fault and its target.
func (f fault) String() string {
	return fmt.Sprintf("%d %s host=h%d peer=h%d addr=%d at=%s lasts=%s draw=%d", f.number, f.kind.name, f.host+1, f.peer+1, f.addr, f.at, f.lasts, f.draw)
}

// rand is the source of the fault's details.
func (f fault) rand() *rand.Rand { return rand.New(rand.NewPCG(f.draw, 4)) }

// theme is what the faults of a cluster have in common.
type theme int

const (
	anyFaults      theme = iota
	manyFaults           // a dozen and more come in one round
	mildFaults           // as many, but none blocks an address or is an outage, so the bounds apply all along
	oneAddress           // those of a round concern the same address only
	bearableFaults       // they come one at a time, and are too short to move an address
	followedFaults       // they change what should be, and the cluster follows before they end
	outageFaults         // they are long outages of Consul, and come one at a time
	singleFaults         // they come one at a time into a quiet cluster, and last until every address is served again
)

// drawTheme draws the theme of a cluster. Many faults at once take less time to simulate than the
// same faults one after the other.
func drawTheme(seed uint64) theme {
	outages := slices.ContainsFunc(kinds, func(k kind) bool { return k.outage })
	others := slices.ContainsFunc(kinds, func(k kind) bool { return !k.outage })
	draw := rand.New(rand.NewPCG(seed, 6))
	if outages && (draw.IntN(25) == 0 || !others) {
		return outageFaults
	}
	if !slices.ContainsFunc(kinds, func(k kind) bool { return !k.followed }) {
		return followedFaults
	}
	t := pick(draw,
		anyFaults, anyFaults, manyFaults, manyFaults, mildFaults, mildFaults, mildFaults, mildFaults, oneAddress, bearableFaults,
		followedFaults, followedFaults, singleFaults, singleFaults, singleFaults)
	if !slices.ContainsFunc(kinds, func(k kind) bool { return fault{kind: &k}.suits(t) }) {
		return singleFaults // -kinds has left none for that theme
	}
	return t
}

// drawRounds draws rounds with as many faults in all.
func (c *cluster) drawRounds(seed uint64, n int) (rounds [][]fault) {
	draw, drawn := rand.New(rand.NewPCG(seed, 5)), 0
	for drawn < n {
		var round []fault
		size := pick(draw, 1, 1, 2, 3, 4)
		switch c.theme {
		case bearableFaults, outageFaults, singleFaults:
			size = 1
		case manyFaults, mildFaults:
			size = pick(draw, 8, 13, 20)
		}
		for range min(n-drawn, size) {
			f := drawFault(draw, len(c.hosts), len(c.addrs))
			for !f.suits(c.theme) {
				f = drawFault(draw, len(c.hosts), len(c.addrs))
			}
			switch {
			case c.theme == bearableFaults:
				f.lasts = min(f.lasts, f.kind.bearable(&c.base))
			case c.theme == oneAddress && len(round) > 0:
				f.addr = round[0].addr
			}
			if fits(f, round) {
				drawn++
				f.number = drawn
				round = append(round, f)
			}
		}
		rounds = append(rounds, round)
	}
	return rounds
}

// choose leaves the faults with these numbers.
func choose(rounds [][]fault, numbers []int) (chosen [][]fault) {
	for _, round := range rounds {
		round = slices.DeleteFunc(round, func(f fault) bool { return !slices.Contains(numbers, f.number) })
		if len(round) > 0 {
			chosen = append(chosen, round)
		}
	}
	return chosen
}

// injected returns the numbers of the faults that were injected.
func (c *cluster) injected() (numbers []int) {
	for _, f := range slices.Concat(c.rounds...) {
		numbers = append(numbers, f.number)
	}
	return numbers
}

// suits reports whether a fault may be in a cluster with that theme.
func (f fault) suits(t theme) bool {
	switch t {
	case mildFaults:
		return !f.kind.blocks && f.kind.cause != availability.NoConsul && !f.kind.server
	case oneAddress:
		return f.kind.address
	case bearableFaults:
		return f.kind.bearable != nil
	case followedFaults:
		return f.kind.followed
	case outageFaults:
		return f.kind.outage
	}
	return true
}

func drawFault(draw *rand.Rand, hosts, addrs int) fault {
	k := drawKind(draw)
	f := fault{kind: k, host: draw.IntN(hosts), addr: draw.IntN(addrs), draw: draw.Uint64() % 1000}
	f.peer = (f.host + 1 + draw.IntN(hosts-1)) % hosts
	f.at = time.Duration(draw.Int64N(int64(pick(draw, 10*time.Millisecond, 300*time.Millisecond, 3*time.Second))))
	// Many are short, a few are long.
	span := float64(k.longest - k.shortest)
	f.lasts = k.shortest + time.Duration(span*draw.Float64()*draw.Float64()*draw.Float64())
	if len(k.lengths) > 0 {
		f.lasts = pick(draw, k.lengths...)
	}
	return f
}

func drawKind(draw *rand.Rand) *kind {
	total := 0
	for _, k := range kinds {
		total += k.weight
	}
	n := draw.IntN(total)
	for i := range kinds {
		n -= kinds[i].weight
		if n < 0 {
			return &kinds[i]
		}
	}
	panic("unreachable")
}

// fits reports whether a fault can be in a round: no kind twice at the same host, and
// a machine stands still, or crashes, once.
func fits(f fault, round []fault) bool {
	for _, o := range round {
		twoQueues := strings.Contains(o.kind.name, "queue") && strings.Contains(f.kind.name, "queue") // see strain
		if o.kind == f.kind || twoQueues || o.kind.machine && f.kind.machine && o.host == f.host {
			return false
		}
	}
	return true
}

// Times that faults of some kinds may last without any address moving.

func forEver(*config.Config) time.Duration { return time.Hour }

// shorterThanCheck is for what keeps a process or its agent from refreshing the check,
// which was refreshed a third of its TTL before, at most.
func shorterThanCheck(c *config.Config) time.Duration {
	if c.Consul.CheckTTL == 0 {
		return sec
	}
	return c.Consul.CheckTTL*2/3 - 300*ms
}

// shorterThanRestart is for an agent, which takes a moment to answer after its start.
func shorterThanRestart(c *config.Config) time.Duration { return shorterThanCheck(c) - 600*ms }

// shorterThanLifetime is for what keeps an address from being refreshed, which was
// refreshed a second before, at most. Lifetimes are whole seconds.
func shorterThanLifetime(c *config.Config) time.Duration { return c.VIPs[0].DeadMan - 2200*ms }

// shorterThanSession is for what keeps a session from being renewed, or the keys from
// being read.
func shorterThanSession(*config.Config) time.Duration { return 1500 * ms }

// shorterThanDebounce is for a carrier.
func shorterThanDebounce(c *config.Config) time.Duration { return min(400*ms, shorterThanDead(c)) }

// shorterThanDead is for a host of which others hear nothing, or not enough. Half of
// the misses are left for frames that get lost by chance. An owner that hears nobody
// gives its addresses away after twelve seconds.
func shorterThanDead(c *config.Config) time.Duration {
	shortest := 10 * sec
	for _, v := range c.VIPs {
		if v.HostCheck.Misses > 0 {
			shortest = min(shortest, v.HostCheck.Interval*time.Duration(v.HostCheck.Misses/2))
		}
	}
	return shortest
}

// kinds are all kinds of faults. It is set by init, because their functions use it.
var kinds []kind

func init() {
	kinds = append(kinds, processFaults...)
	kinds = append(kinds, restartFaults...)
	kinds = append(kinds, networkFaults...)
	kinds = append(kinds, silenceFaults...)
	kinds = append(kinds, stallFaults...)
	kinds = append(kinds, pingFaults...)
	kinds = append(kinds, busyFaults...)
	kinds = append(kinds, kernelFaults...)
	for _, k := range consulFaults {
		k.late = true
		kinds = append(kinds, k)
	}
	kinds = append(kinds, operatorFaults...)
	kinds = append(kinds, reloadFaults...)
	kinds = append(kinds, groupFaults...)
	kinds = append(kinds, serviceFaults...)
	kinds = append(kinds, warningFaults...)
	kinds = append(kinds, providerFaults...)
	kinds = append(kinds, keepingKinds()...)
	kinds = append(kinds, successorFaults...)
	kinds = append(kinds, serverFaults...)
}

// leaveOut removes the kinds with a matching name. The same seed then draws others.
func leaveOut(names *regexp.Regexp) {
	kinds = slices.DeleteFunc(kinds, func(k kind) bool { return names.MatchString(k.name) })
}

// keepOnly removes the kinds without a matching name.
func keepOnly(names *regexp.Regexp) {
	kinds = slices.DeleteFunc(kinds, func(k kind) bool { return !names.MatchString(k.name) })
}

const (
	ms  = time.Millisecond
	sec = time.Second
)
