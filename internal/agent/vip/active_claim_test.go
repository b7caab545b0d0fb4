package vip

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/binding"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// proofTime is how long a proof takes in these tests.
const proofTime = 50 * time.Millisecond

// claim receives a claim now.
func (f *fakeVIP) claim(mac net.HardwareAddr) {
	f.Claimed <- announcer.Claim{Addr: f.vip.Config().Addr(), MAC: mac, Received: time.Now()}
	synctest.Wait()
}

func TestConflictPolicies(t *testing.T) {
	givesUp := []string{"stop announcing", "unbind"}
	tests := map[string]struct {
		policy config.OnConflict
		silent bool
		want   how
		calls  []string
	}{
		"exit":              {config.ConflictExit, false, conflict, givesUp},
		"quit":              {config.ConflictQuit, false, conflict, givesUp},
		"contend":           {config.ConflictContend, false, contested, givesUp},
		"defend, lock held": {config.ConflictDefend, false, holdEnded, []string{"confirm", "announce again"}},
		"defend, unsure":    {config.ConflictDefend, true, conflict, with("confirm", givesUp)},
		"log":               {config.ConflictLog, false, holdEnded, nil},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(func(c *config.VIP) { c.OnConflict = test.policy })
				f.silent.Store(test.silent)
				o := f.serve(t, free, func(stop stopper) {
					f.claim(strangerMAC)
					if test.silent {
						synctest.Sleep(confirmTimeout)
					}
					assert.Equal(t, with("bind", "bound", "announce", test.calls), f.recorded())
					if test.want == holdEnded {
						stop(stopped)
					}
				})
				assert.Equal(t, test.want, o.how)
				if e, ok := errors.AsType[*ConflictError](o.err); ok {
					assert.Equal(t, strangerMAC, e.MAC)
					assert.Equal(t, test.policy == config.ConflictQuit, e.Quit)
					assert.Equal(t, lease.Result{Reason: o.err, Contested: &kv.Contested{MAC: strangerMAC.String()}}, o.result())
				}
			})
		})
	}
}

// Only a stranger's first claim ends the process. Another claim within ten minutes moves only that address.
func TestAnotherClaimOfAStranger(t *testing.T) {
	known := succession{stranger: &kv.Contested{MAC: strangerMAC.String(), Tries: 2}}
	other := net.HardwareAddr{2, 0, 0, 0, 0, 8}
	for _, policy := range []config.OnConflict{config.ConflictExit, config.ConflictQuit, config.ConflictContend} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(func(c *config.VIP) { c.OnConflict = policy })
			o := f.serve(t, known, func(stopper) { f.claim(strangerMAC) })
			assert.Equal(t, contested, o.how)
			assert.Equal(t, 3, o.result().Contested.Tries)
			require.NoError(t, f.vip.exit(lease.End{Kind: lease.SteppedDown, Reason: o.err}, o))
			assert.Len(t, fixture.Logged(f.log.String(), "address contested", "mac"), 1)
		})
	}
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		o := f.serve(t, known, func(stopper) { f.claim(other) })
		assert.Equal(t, conflict, o.how, "another stranger")
		assert.Zero(t, o.result().Contested.Tries)
	})
}

func TestDefendIsPaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(func(c *config.VIP) { c.OnConflict = config.ConflictDefend })
		f.serve(t, free, func(stop stopper) {
			for range 90 {
				select {
				case f.Claimed <- announcer.Claim{MAC: strangerMAC, Received: time.Now()}:
				default: // the listener keeps one claim
				}
				time.Sleep(50 * time.Millisecond)
			}
			stop(stopped)
		})
		defended := 0
		for _, call := range f.recorded() {
			if call == "announce again" {
				defended++
			}
		}
		assert.Equal(t, 5, defended, "at once, and then once a second")
	})
}

// While the lock is not certain a claim may come from the next owner: the address is
// unbound at once, and Consul decides what the claim was.
func TestClaimWhileNotCertain(t *testing.T) {
	for name, test := range map[string]struct {
		lost, silent bool
		want         how
	}{
		"lock lost":     {true, false, holdEnded},
		"lock held":     {false, false, conflict},
		"Consul silent": {false, true, conflict},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				f.lost.Store(test.lost)
				f.silent.Store(test.silent)
				o := f.serve(t, free, func(stopper) {
					f.pause(2 * time.Second)
					began := time.Now()
					f.claim(strangerMAC)
					assert.Equal(t, []string{"bind", "bound", "announce", "unbind", "confirm"}, f.recorded()[:5])
					assert.Zero(t, time.Since(began))
					if test.silent {
						time.Sleep(confirmTimeout)
					}
				})
				assert.Equal(t, test.want, o.how)
			})
		})
	}
	t.Run("lock held, defended", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(func(c *config.VIP) { c.OnConflict = config.ConflictDefend })
			f.serve(t, free, func(stop stopper) {
				f.pause(2 * time.Second)
				f.claim(strangerMAC)
				assert.Contains(t, f.recorded()[4:], "bind", "it is bound again")
				stop(stopped)
			})
		})
	})
}

// The claim arrives after the address's lifetime has ended, and before the session is lost.
func TestClaimAtTheHoldDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.deadline.Store(int64(7900 * time.Millisecond))
		f.silent.Store(true)
		o := f.serve(t, free, func(stop stopper) {
			time.Sleep(7500 * time.Millisecond)
			f.uncertain.Store(true)
			f.claim(strangerMAC)
			time.Sleep(400 * time.Millisecond)
			stop(lease.End{Kind: lease.SessionLost, Reason: lease.ErrSessionLost})
		})
		assert.Equal(t, holdEnded, o.how)
	})
}

// No claim is lost between the proof and the first announcement, and none from
// before the proof counts.
func TestClaimsAroundTheProof(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.OnProve = func(announcer.ProofConfig) error {
			f.Claimed <- announcer.Claim{Addr: f.vip.Config().Addr(), MAC: strangerMAC, Received: time.Now()}
			time.Sleep(proofTime)
			return nil
		}
		f.serve(t, crashed, func(stop stopper) {
			synctest.Sleep(proofTime)
			assert.Contains(t, f.recorded(), "announce")
			stop(stopped)
		})
	})
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.ReleasedAt = time.Now().Add(20 * time.Millisecond)
		f.serve(t, transferred, func(stop stopper) {
			f.Claimed <- announcer.Claim{Addr: f.vip.Config().Addr(), MAC: strangerMAC, Received: time.Now()} // of the owner
			synctest.Sleep(20 * time.Millisecond)
			assert.Contains(t, f.recorded(), "announce")
			stop(stopped)
		})
	})
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.onBind = func() {
			f.Claimed <- announcer.Claim{Addr: f.vip.Config().Addr(), MAC: strangerMAC, Received: time.Now()}
		}
		assert.Equal(t, conflict, f.serve(t, crashed, endsByItself).how)
	})
}

// Under max_arp_rate the record replaces the released frame, and may overtake the previous owner's last announcement.
func TestAnnouncementAfterAHandoverByRecord(t *testing.T) {
	for late, want := range map[time.Duration]how{lateAnnouncement - 1: holdEnded, lateAnnouncement: conflict} {
		synctest.Test(t, func(t *testing.T) {
			f, facts := newFakeVIP(nil), succession{previous: transferred.previous}
			facts.previous.At = new(time.Now())
			o := f.serve(t, facts, func(stop stopper) {
				time.Sleep(late)
				f.claim(victimMAC)
				if want == holdEnded {
					assert.Contains(t, f.recorded(), "announce again")
					stop(stopped)
				}
			})
			assert.Equal(t, want, o.how)
		})
	}
}

// The record of a free lock may overtake that announcement too, and has no MAC.
func TestAnnouncementAfterARelease(t *testing.T) {
	for name, test := range map[string]struct {
		previous kv.Record
		want     how
	}{
		"released":       {kv.Record{State: kv.RecordReleased, Node: "h3"}, holdEnded},
		"contested":      {kv.Record{State: kv.RecordContested, Node: "h3"}, holdEnded},
		"another member": {kv.Record{State: kv.RecordReleased, Node: "h2"}, conflict},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				withMembers(f)
				o := f.serve(t, succession{previous: test.previous}, func(stop stopper) {
					f.claim(memberMAC)
					if test.want == holdEnded {
						stop(stopped)
					}
				})
				assert.Equal(t, test.want, o.how)
			})
		})
	}
}

// A previous owner that was only silent is back, and claims the address until it hears
// the new owner.
func TestAPreviousOwnerIsBack(t *testing.T) {
	for name, facts := range map[string]func(*fakeVIP) succession{
		"taken from it":     takenFromH2,
		"silence was proof": func(f *fakeVIP) succession { f.Proof.By = announcer.ProvedByWitness; return crashed },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				f.serve(t, facts(f), func(stop stopper) {
					before := len(f.recorded())
					f.claim(victimMAC)
					assert.Equal(t, []string{"confirm", "announce again"}, f.recorded()[before:])
					f.vip.OnHostHeard()
					synctest.Wait()
					assert.Equal(t, []string{"announce again"}, f.recorded()[before+2:])
					stop(stopped)
				})
			})
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				o := f.serve(t, facts(f), func(stopper) {
					time.Sleep(binding.LongestLifetime(f.vip.Config().DeadMan) + time.Second)
					f.vip.OnHostHeard()
					synctest.Wait()
					assert.NotContains(t, f.recorded(), "announce again")
					f.claim(victimMAC)
					assert.Contains(t, f.recorded(), "announce again", "its machine may have been paused, and the lifetime with it")
					time.Sleep(binding.LongestLifetime(f.vip.Config().DeadMan) + time.Second)
					f.claim(victimMAC)
				})
				assert.Equal(t, conflict, o.how, "its lifetime has ended by then")
			})
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				o := f.serve(t, facts(f), func(stopper) {
					f.lost.Store(true)
					f.claim(victimMAC)
				})
				assert.Equal(t, holdEnded, o.how, "the lock is its own again")
				assert.NotContains(t, f.recorded(), "announce again")
			})
		})
	}
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		o := f.serve(t, crashed, func(stopper) { f.claim(victimMAC) })
		assert.Equal(t, conflict, o.how, "it has proved its release")
	})
}

// A member's claim comes from the next owner or is a conflict. Only Consul can tell which.
func TestClaimOfAMember(t *testing.T) {
	for name, test := range map[string]struct {
		lost   bool
		policy config.OnConflict
		want   how
	}{
		"lock taken":         {true, config.ConflictExit, holdEnded},
		"lock held":          {false, config.ConflictExit, conflict},
		"lock held, defend":  {false, config.ConflictDefend, holdEnded},
		"lock taken, defend": {true, config.ConflictDefend, holdEnded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(func(c *config.VIP) { c.OnConflict = test.policy })
				withMembers(f)
				f.lost.Store(test.lost)
				o := f.serve(t, free, func(stop stopper) {
					time.Sleep(time.Second)
					f.claim(memberMAC)
					assert.Equal(t, []string{"bind", "bound", "announce", "unbind", "confirm"}, f.recorded()[:5])
					if test.want == holdEnded && !test.lost {
						assert.Contains(t, f.recorded()[5:], "bind", "it is still ours")
						stop(stopped)
					}
				})
				assert.Equal(t, test.want, o.how)
			})
		})
	}
	t.Run("Consul silent", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(nil)
			withMembers(f)
			f.silent.Store(true)
			o := f.serve(t, free, func(stop stopper) {
				f.claim(memberMAC)
				time.Sleep(10 * confirmTimeout)
				assert.Equal(t, "confirm", f.recorded()[len(f.recorded())-1], "unbound until Consul answers")
				stop(lease.End{Kind: lease.Taken, Reason: errTest})
			})
			assert.Equal(t, holdEnded, o.how)
			require.NoError(t, f.vip.exit(lease.End{Kind: lease.Taken, Reason: errTest}, o), "no exit")
		})
	})
}

// A broadcast may overtake an answer of the owner that hands over.
func TestAnswerAfterReleased(t *testing.T) {
	for late, want := range map[time.Duration]how{lateAnswer - 1: holdEnded, lateAnnouncement - 1: holdEnded, lateAnnouncement: conflict} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(nil)
			f.ReleasedAt = time.Now()
			o := f.serve(t, transferred, func(stop stopper) {
				time.Sleep(late)
				f.claim(victimMAC)
				if want == holdEnded {
					stop(stopped)
				}
			})
			assert.Equal(t, want, o.how)
		})
	}
}
