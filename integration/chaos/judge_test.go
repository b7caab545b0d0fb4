package main

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// story shows a judge a cluster in which h1 has all addresses at first.
type story struct {
	*judge
	now      time.Duration
	answers  [vips]string
	shared   [vips]bool
	hosts    map[string]hostSight
	paused   time.Duration
	late     time.Duration
	problems []error
}

var well, outage = hostSight{pid: 1, member: true, consul: true}, hostSight{pid: 1, member: true, outage: true}

// newStory begins with a calm cluster.
func newStory(o options) *story {
	s := &story{judge: newJudge(o), hosts: map[string]hostSight{"h1": well, "h2": well, "h3": well}}
	s.answer("h1")
	s.pass(s.calmTime() + preemptsFor)
	return s
}

// answer lets a host, or nobody, answer for some addresses, or for all.
func (s *story) answer(host string, addrs ...int) {
	for i := range vips {
		if len(addrs) == 0 || slices.Contains(addrs, i) {
			s.answers[i] = host
		}
	}
}

func (s *story) pass(d time.Duration) {
	for end := s.now + d; s.now < end; s.now += judgeInterval {
		seen := sight{answers: s.answers, shared: s.shared, hosts: maps.Clone(s.hosts), settled: !slices.Contains(s.answers[:], ""), paused: s.paused, late: s.late}
		s.problems = append(s.problems, s.look(s.now, seen)...)
	}
}

// down lets an address be down for a time, after which a host answers.
func (s *story) down(i int, d time.Duration, then string) {
	s.answer("", i)
	s.pass(d)
	s.answer(then, i)
	s.pass(judgeInterval)
}

func (s *story) start(k Kind, host string, vip int) *hit {
	return s.begin(s.now, Fault{Kind: k, VIP: vip}, host)
}

func (s *story) consul(host hostSight) {
	for name := range s.hosts {
		s.hosts[name] = host
	}
}

// outage begins a long outage of Consul.
func (s *story) outage() {
	s.start(ServersDown, "h1", 0)
	s.consul(outage)
	s.pass(5 * time.Second)
}

func (s *story) dieInOutage() {
	s.outage()
	s.start(HostDeath, "h1", 0)
}

// givesWayAfter cuts h1 off from Consul, and moves one of its addresses after a time.
func (s *story) givesWayAfter(i int, d time.Duration) {
	s.start(LongCutOff, "h1", i)
	s.hosts["h1"] = outage
	s.pass(d)
	s.down(i, 0, "h2")
}

// stallAndReturn has h1 answer for the first address beside h2, which has taken it during a stall.
func (s *story) stallAndReturn() {
	stall := s.start(HostStall, "h1", 0)
	s.shared[0] = true
	s.down(0, hostCheck, "h2")
	s.end(s.now, stall)
	s.down(0, 0, "h1")
	s.shared[0] = false
}

func (s *story) exit(host string) {
	if err := s.exited(host); err != nil {
		s.problems = append(s.problems, err)
	}
}

func TestJudge(t *testing.T) {
	const second, required, kept, preempting = time.Second, 3, 3, 4
	failover := options{keep: true, failover: true}
	for name, test := range map[string]struct {
		options
		play func(*story)
		want string // "": nothing is wrong
	}{
		"nothing happens":      {play: func(*story) {}},
		"down without a cause": {play: func(s *story) { s.down(0, second, "h1") }, want: "is down without a cause"},
		"a move without a cause": {
			play: func(s *story) { s.down(0, 0, "h2") }, want: "has moved without a cause, from h1 to h2",
		},
		"Serf ends a session long after an outage of all": {options: options{keep: true}, play: func(s *story) {
			s.outage()
			s.consul(well)
			s.end(s.now, s.active[0])
			s.start(CutOff, "h3", 0)
			s.pass(2 * lateEffects)
			s.hosts["h1"] = outage
			s.pass(judgeInterval)
			s.exit("h1")
		}},
		"a keeper gives way after the wait for its return": {options: failover, play: func(s *story) { s.givesWayAfter(kept, 30*second) }},
		"a keeper gives way on a machine that is late": {options: failover, play: func(s *story) {
			s.start(LongCutOff, "h1", kept)
			s.hosts["h1"] = outage
			for range 13 {
				s.pass(second)
				s.late += second / 4
			}
			s.down(kept, 0, "h2")
		}},
		"a keeper gives way too early": {
			options: failover, play: func(s *story) { s.givesWayAfter(kept, 10*second) }, want: "has moved without a cause",
		},
		"a keeper gives way, and the address moves on": {options: failover, play: func(s *story) {
			s.givesWayAfter(kept, 30*second)
			s.down(kept, 0, "h3")
		}, want: "more often than its causes explain"},
		"an owner without Consul lets the address go down": {options: failover, play: func(s *story) {
			s.start(CutOff, "h1", 0)
			s.hosts["h1"] = outage
			s.pass(5 * second)
			s.down(kept, second, "h1")
		}, want: "is down without a cause"},
		"a dead host, replaced in time": {play: func(s *story) { s.start(HostDeath, "h1", 0); s.down(0, second, "h2") }},
		"a dead host that only Consul notices": {
			play: func(s *story) { s.start(HostDeath, "h1", 0); s.down(0, 6*second, "h2") }, want: "after a dead host",
		},
		"a dead host, and two moves": {play: func(s *story) {
			s.start(HostDeath, "h1", 0)
			s.down(0, second, "h2")
			s.down(0, 0, "h3")
		}, want: "more often than its causes explain"},
		"a stalled host answers once more": {play: func(s *story) { s.stallAndReturn(); s.answer("h2", 0); s.pass(2 * second) }},
		"the address returns to an earlier owner, while a dead host's kernel has it": {play: func(s *story) {
			s.end(s.now, s.start(Release, "h1", 0))
			s.down(0, 0, "h2")
			s.pass(time.Minute)
			s.start(HostDeath, "h2", 0)
			s.shared[0] = true
			s.down(0, hostCheck, "h1")
			s.pass(10 * second)
			s.shared[0] = false
			s.pass(2 * second)
		}},
		"a stall of the switch moves the address": {
			play: func(s *story) { s.end(s.now, s.start(SwitchStall, "", 0)); s.down(0, 0, "h2") }, want: "more often than its causes explain",
		},
		"a stalled host wins the address back": {
			play: func(s *story) { s.stallAndReturn(); s.pass(2 * second) }, want: "more often than its causes explain",
		},
		"the dead host's own outage is no excuse": {play: func(s *story) {
			s.start(HostDeath, "h1", 0)
			s.hosts["h1"] = outage
			s.down(0, 6*second, "h2")
		}, want: "after a dead host"},
		"the same under the cap": {
			options: options{maxARPRate: 15}, play: func(s *story) { s.start(HostDeath, "h1", 0); s.down(0, 5*second, "h2") },
		},
		"another host's death is no cause": {
			play: func(s *story) { s.start(HostDeath, "h2", 0); s.down(0, second, "h1") }, want: "without a cause",
		},
		"a dead host and an election": {play: func(s *story) {
			s.start(HostDeath, "h1", 0)
			s.consul(hostSight{pid: 1, member: true})
			s.answer("", 0)
			s.pass(20 * second)
			s.consul(well)
			s.down(0, 3*second, "h2")
		}},
		"two faults": {play: func(s *story) { s.start(Stop, "h1", 0); s.start(Freeze, "h2", 0); s.down(0, 10*second, "h3") }},
		"two faults have a bound too": {
			play: func(s *story) { s.start(Stop, "h1", 0); s.start(Freeze, "h2", 0); s.down(0, 20*second, "h3") }, want: "after a killed or frozen process",
		},
		"calm ends a long excuse": {play: func(s *story) {
			s.end(s.now, s.start(LittleCPU, "h1", 0))
			s.pass(calmTime + second)
			s.start(Stop, "h1", 0)
			s.down(0, 5*second, "h2")
		}, want: "after a stop"},
		"an unfit host answers": {
			play: func(s *story) { s.start(ServiceDown, "h1", 0); s.answer("h2", askedSecond); s.pass(10 * second) }, want: "after a failed check",
		},
		"no host is fit": {play: func(s *story) {
			for name := range s.hosts {
				s.start(ServiceDown, name, 0)
			}
			s.pass(time.Minute)
		}},
		"the only fit host is drained": {play: func(s *story) {
			s.start(ServiceLeaves, "h1", askedFirst)
			s.start(ServiceLeaves, "h2", askedFirst)
			s.start(Drain, "h3", 0)
			s.pass(time.Minute)
		}},
		"pinned to a dead host": {play: func(s *story) { s.start(Pin, "h2", 0); s.start(HostDeath, "h2", 0); s.down(0, time.Minute, "h1") }},
		"a stranger has it, and the agents back off": {play: func(s *story) {
			h := s.begin(s.now, Fault{Kind: ForeignHost, Lasts: 20 * second}, "h1")
			s.answer("", 0)
			s.pass(h.Lasts)
			s.end(s.now, h)
			s.down(0, 25*second, "h2")
		}},
		"an outage takes an address down": {play: func(s *story) {
			s.consul(outage)
			s.answer("", 0)
			s.pass(time.Minute)
			s.consul(well)
			s.down(0, 5*second, "h2")
			s.exit("h1")
		}},
		"it stays down after the outage": {play: func(s *story) {
			s.consul(outage)
			s.answer("", 0)
			s.pass(time.Minute)
			s.consul(well)
			s.down(0, 30*second, "h2")
		}, want: "is down"},
		"a keeper gives up": {options: options{keep: true}, play: func(s *story) {
			s.start(ServersDown, "h1", 0)
			s.consul(outage)
			s.pass(20 * second)
			s.start(HostDeath, "h2", 0)
			s.down(kept, second, "h1")
		}, want: "its owner may keep it"},
		"a keeper is killed": {options: options{keep: true}, play: func(s *story) {
			s.consul(outage)
			s.pass(20 * second)
			s.start(Crash, "h1", 0)
			s.down(kept, time.Minute, "h1")
		}},
		"an owner dies in an outage": {options: failover, play: func(s *story) { s.dieInOutage(); s.down(kept, second, "h2") }},
		"nobody stands in":           {options: failover, play: func(s *story) { s.dieInOutage(); s.down(kept, 10*second, "h2") }, want: "after a dead host"},
		"nobody may, with keep":      {options: options{keep: true}, play: func(s *story) { s.dieInOutage(); s.down(kept, time.Minute, "h1") }},
		"nobody may, with release":   {options: failover, play: func(s *story) { s.dieInOutage(); s.down(0, time.Minute, "h1") }},
		"nobody may who started in the outage": {options: failover, play: func(s *story) {
			s.dieInOutage()
			s.consul(hostSight{pid: 2, member: true, outage: true})
			s.down(kept, time.Minute, "h1")
		}},
		"a living owner is replaced in an outage": {options: failover, play: func(s *story) {
			s.outage()
			s.down(kept, 0, "h2")
		}, want: "has moved without a cause"},
		"an outage ends a keeper": {options: failover, play: func(s *story) { s.outage(); s.exit("h1") }, want: "no fault explains"},
		"the leader dies, and failover waits for Raft": {options: failover, play: func(s *story) {
			s.start(HostDeath, "h1", 0)
			s.consul(outage)
			s.down(kept, 12*second, "h2")
		}, want: "is down"},
		"a short election moves an address": {play: func(s *story) {
			s.start(LeaderCrash, "h1", 0)
			s.consul(hostSight{pid: 1, member: true})
			s.pass(second)
			s.consul(well)
			s.down(0, 0, "h2")
		}, want: "has moved without a cause"},
		"a group moves without a cause": {
			play: func(s *story) { s.answer("h2", pairFirst, pairSecond); s.pass(second) }, want: "has moved without a cause",
		},
		"a preemption follows a change": {play: func(s *story) { s.start(Priority, "h2", 0); s.pass(preemptDelay); s.down(preempting, 0, "h2") }},
		"preemptions without end": {play: func(s *story) {
			s.end(s.now, s.start(Priority, "h2", 0))
			for n := range ownMoves + 1 {
				s.pass(7 * second)
				s.down(preempting, 0, []string{"h2", "h1"}[n%2])
			}
		}, want: "has moved"},
		"a preemption out of the blue": {play: func(s *story) { s.down(preempting, 0, "h2") }, want: "has moved without a cause"},
		"the machine pauses": {play: func(s *story) {
			s.paused = hostCheck
			s.pass(judgeInterval)
			s.paused = 0
			s.down(required, second, "h2")
		}},
		"an exit without a cause":          {play: func(s *story) { s.exit("h1") }, want: "no fault explains"},
		"the owner of a deleted key exits": {play: func(s *story) { s.start(KeyDeleted, "h2", 0); s.exit("h1"); s.down(required, 0, "h2") }},
		"a standby exits instead":          {play: func(s *story) { s.start(KeyDeleted, "h2", 0); s.exit("h2") }, want: "no fault explains"},
		"a pool's key ends a process":      {play: func(s *story) { s.start(KeyDeleted, "h2", askedFirst); s.exit("h1") }, want: "no fault explains"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(test.options)
			test.play(s)
			if test.want == "" {
				require.Empty(t, s.problems)
				return
			}
			require.Len(t, s.problems, 1)
			require.ErrorContains(t, s.problems[0], test.want)
		})
	}
}

func TestEveryKindHasAnEffect(t *testing.T) {
	require.ElementsMatch(t, slices.Collect(maps.Keys(kinds)), slices.Collect(maps.Keys(effects)))
}

func TestBackoffAfterAStranger(t *testing.T) {
	for _, test := range []struct {
		meetings    int
		lasts, want time.Duration
	}{
		{0, 0, 0}, {1, 0, time.Second}, {0, 500 * time.Millisecond, time.Second}, {0, 20 * time.Second, 16 * time.Second}, {30, 0, time.Minute},
	} {
		require.Equal(t, test.want, backoff(meetingsAfter(test.meetings, test.lasts)), "%+v", test)
	}
}

func TestWorstWaits(t *testing.T) {
	s := newStory(options{})
	s.start(Stop, "h1", 0)
	s.down(0, time.Second+judgeInterval, "h2")
	require.Equal(t, worstWaits{availability.Handover: {time.Second, s.settingsOf(0).Bound(availability.Handover)}}, s.worst)
}

func TestShareOfExcusedFaults(t *testing.T) {
	s := newStory(options{keep: true, failover: true})
	s.end(s.now, s.start(Priority, "h2", 0))
	s.outage()
	s.down(0, time.Minute, "h1") // it has on_outage = "release"
	s.end(s.now, s.active[0])
	require.Equal(t, availability.Share{Faults: 2, Excused: 1}, s.judged)
	require.Equal(t, availability.Share{Faults: 2}, s.judgedFailover)
}

func TestContact(t *testing.T) {
	var c contact
	sight := func(d time.Duration) [2]bool {
		consul, outage := c.sight(at(d))
		return [2]bool{consul, outage}
	}
	fine, slow, out := [2]bool{true, false}, [2]bool{false, false}, [2]bool{false, true}
	c.sent(noon)
	require.Equal(t, fine, sight(consulLate))
	require.Equal(t, slow, sight(consulLate+1))
	c.answered(0, errors.New("no leader"))
	c.sent(at(2 * time.Second))
	require.Equal(t, out, sight(checkTTL), "it counts from the first request")
	c.answered(7, nil)
	require.Equal(t, fine, sight(time.Minute))
	c.answered(9, nil)
	require.Equal(t, [2]bool{true, true}, sight(time.Minute), "Serf has changed its verdict twice")
	require.Equal(t, fine, sight(time.Minute))
	c.heard(11)
	require.True(t, c.hasNews())
	require.Equal(t, [2]bool{true, true}, sight(time.Minute), "the watch is faster than the next request")
	c.answered(9, nil)
	require.Equal(t, fine, sight(time.Minute), "an answer that the watch has overtaken")
}
