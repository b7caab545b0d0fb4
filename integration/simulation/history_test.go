package simulation

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/report/history"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// historyMutations are mistakes of the history.
var historyMutations = []mutation{
	{
		"the history counts the wait for a dead process's kernel as downtime",
		"internal/agent/vip/takeover_prove.go",
		"	t.requireSilence(proof, f.silent)", "	t.requireSilence(proof, f.silent)\n	if proof.Answered {\n		f.gone = began\n	}",
		"the history of .* but the client has waited", "^kill( for long)?$",
	},
	{
		"the history reverses the order of the owners",
		"internal/report/history/ownership.go",
		"return o.index < other.index", "return o.index > other.index",
		"the history of ", "^move$",
	},
}

// watchHistory returns a function that tells the events from now on, when their journals are written.
func (s script) watchHistory() func() []string {
	since := time.Now()
	return func() (lines []string) {
		time.Sleep(resumesWithin + recovers)
		for _, e := range (history.Filter{Since: since}).Apply(s.events()) {
			lines = append(lines, fmt.Sprintf("%s>%s %s", e.From, e.To, e.Cause))
		}
		return lines
	}
}

// TestHistoryOfAnOutage lets the owner fail while no host has Consul. Its stand-in gets the lock afterwards.
func TestHistoryOfAnOutage(t *testing.T) {
	for want, fail := range map[string]func(script, *host) (undo func()){
		"failed-check": func(_ script, h *host) func() { return h.killService(web.Service) },
		"dead-process": func(s script, h *host) func() { return pause(s.cluster, s.on(h)) },
		"dead-host":    func(s script, h *host) func() { return hypervisor(s.cluster, s.on(h)) },
	} {
		t.Run(want, func(t *testing.T) {
			inVariants(t, 2, func(t *testing.T, seed uint64) {
				s := newScript(t, seed, checkedFailover(), 3)
				s.perform(func() {
					events, first := s.watchHistory(), s.owner()
					reconnect := cutOff(s.hosts...)
					time.Sleep(time.Duration(5+35*seed) * sec) // before and after the hold's end
					undo := fail(s, first)
					time.Sleep(15 * sec)
					undo()
					time.Sleep(5 * sec)
					reconnect()
					got, last := events(), s.owner().name
					assert.Equal(t, []string{first.name + ">" + last + " " + want, last + ">" + last + " outage"}, got)
				})
			})
		})
	}
}

// TestHistoryOfARemovedLock removes a keeper's lock just after a request has failed. No outage erases a record.
func TestHistoryOfARemovedLock(t *testing.T) {
	for name, remove := range map[string]func(*cluster, fault) func(){"unlocked": keyUnlocked, "deleted": keyDeleted, "overwritten": keyOverwritten} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 2, func(t *testing.T, seed uint64) {
				cfg := checkedConfig(1)
				cfg.VIPs[0].OnOutage, cfg.VIPs[0].OnLoss = outageModes[1+seed], config.LossContend
				s := newScript(t, seed, cfg, 2)
				s.perform(func() {
					events := s.watchHistory()
					s.owner().killConsulAgent()()
					time.Sleep(3 * sec)
					remove(s.cluster, fault{})
					assert.Regexp(t, `^h.>h. removed-lock$`, strings.Join(events(), ", "))
				})
			})
		})
	}
}

// delayWatch makes each answer of a host's watch late.
func (h *host) delayWatch(by time.Duration) {
	h.setFate(func(r simconsul.Request) (fate simconsul.Fate) {
		if r.Query.Has("index") {
			fate.AnswerDelay = by
		}
		return fate
	})
	time.Sleep(time.Minute) // for the query that is open
}

// TestDownLacksTheDelayOfTheWatch shows a limit: only Consul tells the next owner that a lock was released.
func TestDownLacksTheDelayOfTheWatch(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, checkedConfig(1), 2)
		s.perform(func() {
			next, gap, pin := s.otherThan(s.owner()), s.watchGap(s.addr), s.keys.Pin(s.addr.String())
			next.delayWatch(watchDelay)
			defer s.written(pin, kv.Nobody)()
			time.Sleep(2 * sec)
			defer s.written(pin, next.name)()
			time.Sleep(4 * sec)
			events := s.events()
			if down := events[len(events)-1].Down; assert.NotNil(t, down) {
				assert.Less(t, down.Duration(), gap()-watchDelay/2)
			}
		})
	})
}

// With the cap, only Consul tells the successor that the address is down, and it may be late.
func TestDownOfACappedHandoverIsUnknown(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		cfg := checkedConfig(1)
		cfg.MaxARPRate = config.MinARPRate
		s := newScript(t, seed, cfg, 2)
		s.perform(func() {
			owner, gap := s.owner(), s.watchGap(s.addr)
			s.otherThan(owner).delayWatch(watchDelay)
			s.replace(owner, terminate)
			events := s.events()
			assert.Greater(t, gap(), watchDelay/2)
			assert.Empty(t, history.DownText(events[len(events)-1].Down))
		})
	})
}

// TestHistoryOfALateThaw thaws the owner in time to confirm its lock, but not to refresh its check.
func TestHistoryOfALateThaw(t *testing.T) {
	inVariants(t, 2, func(t *testing.T, seed uint64) {
		cfg := shippedConfig()
		cfg.VIPs[0].OnOutage = outageModes[seed]
		s := newScript(t, seed, cfg, 2)
		s.perform(func() {
			events, owner := s.watchHistory(), s.owner()
			thaw := pause(s.cluster, s.on(owner))
			owner.setFate(func(r simconsul.Request) (fate simconsul.Fate) {
				if strings.HasPrefix(r.Path, "/v1/agent/check/") {
					fate.Status = http.StatusInternalServerError
				}
				return fate
			})
			defer owner.setFate(nil)
			time.Sleep(cfg.Consul.CheckTTL - 800*ms)
			thaw()
			assert.Equal(t, []string{owner.name + ">" + s.otherThan(owner).name + " dead-process"}, events())
		}, exitLost)
	})
}

// TestHistoryAfterARestoredHandover restores a snapshot from the middle of a handover. The journals lose that move.
func TestHistoryAfterARestoredHandover(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedConfig(), 2)
		s.perform(func() {
			owner := s.owner()
			successor := s.otherThan(owner)
			thaw := pause(s.cluster, s.on(successor))
			defer s.written(s.keys.Release(s.addr.String()), owner.name)()
			time.Sleep(300 * ms)
			restore := snapshotRestored(s.cluster, fault{})
			thaw()
			time.Sleep(5 * sec)
			restore()
			time.Sleep(5 * sec)
			assert.Equal(t, successor.name, s.readKeys().ServedBy(s.addr.String()))
			events := s.events()
			assert.Equal(t, successor.name, events[len(events)-1].To)
		})
	})
}

// TestHistoryDoesNotGuessAnOutage lets the owner fail some time after Consul has failed briefly, or only for the standby.
func TestHistoryDoesNotGuessAnOutage(t *testing.T) {
	for name, fail := range map[string]func(s script, owner *host){
		"destroyed session": func(s script, owner *host) {
			owner.killConsulAgent()()
			time.Sleep(10 * sec)
			sessionDestroyed(s.cluster, s.on(owner))
		},
		"killed process": func(s script, owner *host) {
			heal := cutOff(s.otherThan(owner))
			time.Sleep(15 * sec)
			heal()
			time.Sleep(15 * sec)
			defer forLong(kill)(s.cluster, s.on(owner))()
			time.Sleep(10 * sec)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 1, func(t *testing.T, seed uint64) {
				s := newScript(t, seed, checkedConfig(1), 2)
				s.perform(func() {
					events := s.watchHistory()
					fail(s, s.owner())
					assert.Regexp(t, `^h.>h. unknown$`, strings.Join(events(), ", "))
				}, exitLost)
			})
		})
	}
}

// TestHistoryOfALostAcquisition kills the successor before it has written its entry.
func TestHistoryOfALostAcquisition(t *testing.T) {
	lineupSetting{noHostCheck: true}.run(t, 3, func(t *testing.T, l lineup) {
		defer drain(l.cluster, l.on(l.holder))()
		time.Sleep(100 * ms)
		defer forLong(kill)(l.cluster, l.on(l.line[0]))()
		time.Sleep(10 * sec)
		if events := l.events(); assert.Len(t, events, 3) {
			assert.Contains(t, events[1].Detail, "has not recorded its takeover")
		}
	})
}

// TestHistoryAfterTheIndexWasSetBack restores a snapshot from before a handover whose entries are not written yet.
func TestHistoryAfterTheIndexWasSetBack(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		cfg := checkedConfig(1)
		cfg.VIPs[0].OnLoss = config.LossContend
		s := newScript(t, seed, cfg, 2)
		s.perform(func() {
			events, first, second := s.watchHistory(), s.owner().name, s.otherThan(s.owner()).name
			restore := snapshotRestored(s.cluster, fault{})
			for range 20 { // raise the index
				s.written("elsewhere", "")()
			}
			defer drain(s.cluster, s.on(s.owner()))()
			time.Sleep(100 * ms)
			restore()
			assert.Equal(t, []string{first + ">" + second + " drain", second + ">" + first + " removed-lock"}, events())
		})
	})
}

// Each of these excuses is counted, and covers only one aspect of an event.
func TestExcusesOfTheHistoryAreCounted(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, checkedConfig(1), 2)
		withoutGateway(s)
		assert.Empty(t, s.judged(func() {
			s.suffers("agent cut off", s.hosts[0], sec)
			for name, f := range map[string]falsehood{
				"history: lost entry":    {about: falseOwner, event: history.Event{To: s.owner().name, Detail: history.Unconfirmed}},
				"history: unknown cause": {about: falseCause, event: history.Event{Cause: cause.Unknown}},
				"history: last witness":  {about: falseCause, event: history.Event{Cause: cause.LostLink}},
			} {
				f.cluster, f.track, f.at, f.seen.fault.kind = s.cluster, &track{addr: s.addr}, s.log.elapsed(), "crash"
				assert.True(t, f.excused(), name)
				assert.Equal(t, 1, s.net.needs.of(name), name)
				f.about = longDown
				assert.False(t, f.excused(), name)
			}
		}))
	})
}
