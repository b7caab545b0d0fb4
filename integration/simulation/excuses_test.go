package simulation

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/report/history"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// TestExcusesAreComplete checks each row. TestLinks in package packaging finds the heading behind each path of this form.
func TestExcusesAreComplete(t *testing.T) {
	source, err := os.ReadFile("excuses.go")
	require.NoError(t, err)
	for _, e := range excuses {
		assert.Same(t, e, excuseNamed(e.name), "two rows have one name")
		assert.NotEmpty(t, e.when, e.name)
		assert.NotEmpty(t, e.covers, e.name)
		assert.Regexp(t, `^docs/[\w/-]+\.md#[\w-]+$`, e.manual, e.name)
		assert.True(t, strings.Contains(string(source), e.manual), "TestLinks cannot see the place of %q", e.name)
		for _, name := range e.during {
			assert.True(t, slices.ContainsFunc(kinds, func(k kind) bool { return k.name == name }), "%q names the fault %q", e.name, name)
		}
	}
}

// judged is like perform, but the judge of availability watches, and knows only of the faults that go through begin.
// It returns the violations.
func (s script) judged(faults func()) string {
	k := kind{name: "judged script", weight: 1, exits: []int{exitLost, exitConflict}, begin: func(*cluster, fault) func() {
		s.awaitQuiet()
		faults()
		return nil
	}}
	s.run([][]fault{{{number: 1, kind: &k}}})
	return s.failures.String()
}

// begin begins a fault at a host and the first address. To the judge, all of them are steps of one fault.
func (s script) begin(name string, h *host) (end func()) {
	f := s.on(h)
	f.number, f.kind = 1, &kinds[slices.IndexFunc(kinds, func(k kind) bool { return k.name == name })]
	undo, began := s.judge.begin(f)
	return func() { s.judge.end(began, undo) }
}

// suffers lets such a fault last for some time.
func (s script) suffers(name string, h *host, lasts time.Duration) {
	defer s.begin(name, h)()
	time.Sleep(lasts)
}

// otherThan returns the first host that is not h.
func (s script) otherThan(h *host) *host {
	return s.hostsWhere(func(o *host) bool { return o != h })[0]
}

// checkedConfig is plainConfig, and its first address requires a service.
func checkedConfig(addrs int) config.Config {
	cfg := plainConfig(addrs)
	cfg.Checks, cfg.VIPs[0].Require = []config.Check{web}, []string{web.Name}
	return cfg
}

// TestBackOffCoversNoOtherAddress takes an address down behind the judge's back, while a host backs off from another one.
func TestBackOffCoversNoOtherAddress(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, checkedConfig(2), 3)
		violations := s.judged(func() {
			standby := s.otherThan(s.owner())
			s.locked(func() { standby.kernel.refused[s.addr] = s.log.elapsed() })
			assert.True(t, s.anyBacksOff(s.addr))
			defer linkDown(s.cluster, s.on(s.ownerOf(s.addrs[1])))()
			time.Sleep(sec)
		})
		require.Contains(t, violations, s.addrs[1].String()+" is down without a cause")
	})
}

func TestHistoryMayLackACauseOnlySoonAfterAnOutage(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, checkedConfig(1), 2)
		var ended time.Duration
		require.Empty(t, s.judged(func() {
			s.suffers("agent cut off", s.hosts[0], sec)
			eventually(time.Minute, func() bool { return s.reachesConsul(s.hosts[0]) })
			ended = s.log.elapsed()
		}))
		accepted := func(says cause.Cause, after time.Duration) bool {
			return falsehood{cluster: s.cluster, about: falseCause, event: history.Event{Cause: says}, at: ended + after}.cannotKnowCause()
		}
		assert.True(t, accepted(cause.Unknown, 29*sec))
		assert.False(t, accepted(cause.Unknown, 41*sec))
		assert.False(t, accepted(cause.Outage, sec), "that is a guess")
	})
}

func TestPanelCountsOnlyWhatWasNeeded(t *testing.T) {
	var p panel
	var s availability.Settings
	short, long := &excuse{name: "short"}, &excuse{name: "long"}
	p.tell(short, func(j *availability.Judge, _ *excuse) { j.Waive(0, availability.Handover, 2*sec) })
	p.tell(long, func(j *availability.Judge, _ *excuse) { j.Waive(0, availability.Handover, 4*sec) })
	downAt := func(now time.Duration) ([]*excuse, error) {
		return p.ask(func(j *availability.Judge, _ *excuse) error {
			return j.Look(now, availability.Sight{Servable: true}, s)
		})
	}
	needed, err := downAt(sec)
	require.NoError(t, err)
	require.Empty(t, needed)
	needed, err = downAt(3 * sec)
	require.NoError(t, err)
	require.Equal(t, []*excuse{long}, needed)
	_, err = downAt(5 * sec)
	require.Error(t, err)
}

func TestOnlyWhatIsNotToleratedExcusesTwoOwners(t *testing.T) {
	lineupSetting{}.run(t, 2, func(t *testing.T, l lineup) {
		standby := l.line[0]
		excused := func() (is bool) {
			o := &overlap{addr: l.addr, owners: []*kernel{l.holder.kernel, standby.kernel}, since: l.log.elapsed()}
			l.locked(func() { is = l.net.grantFor(o) != nil })
			time.Sleep(bindsWithin + ms)
			return is
		}
		l.stallFor(standby, tolerated-30*ms)
		assert.False(t, excused(), "a short stall")
		l.stallFor(standby, tolerated-20*ms)
		assert.True(t, excused(), "a long stall")
		l.stallFor(standby, tolerated/2)
		l.stallFor(standby, tolerated/2)
		assert.True(t, excused(), "two short stalls in a row")
		l.lose(0.09)()
		assert.False(t, excused(), "light loss")
		l.lose(0.5)()
		assert.True(t, excused(), "heavy loss")
	})
}
