package lease

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestOrphanedLockIsReleased(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.hold()
		h.acquired()
		session := b.consul.Get(lockKey).Session
		b.consul.Put("p/10.77.0.101/.lock", `{"state":"handover","from":"h2","node":"h1","mac":"02:00:00:00:00:02"}`, session)
		synctest.Sleep(3 * time.Second)
		p := b.consul.Get("p/10.77.0.101/.lock")
		assert.Empty(t, p.Session)
		r := kv.ParseRecord(p.Value)
		assert.Equal(t, kv.RecordHeld, r.State, "the previous owner may still serve")
		assert.Equal(t, "h2", r.Node)
		h.stops("done")
	})
}

// A reload wants an address again while the lock that was transferred for it is being released.
func TestAnOrphanThatIsWantedAgain(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.hold()
		h.acquired()
		b.consul.On(func(_ http.ResponseWriter, r *http.Request) bool {
			if unlocks(r) {
				time.Sleep(300 * time.Millisecond)
			}
			return false
		})
		session := b.consul.Get(lockKey).Session
		b.consul.Put("p/10.77.0.101/.lock", `{"state":"handover","from":"h2","node":"h1","mac":"02:00:00:00:00:02"}`, session)
		synctest.Sleep(orphanInterval + 100*time.Millisecond)
		again := ours
		again.Name = "10.77.0.101"
		next := b.holdLock(again)
		next.acquired()
		synctest.Sleep(10 * time.Second)
		assert.Empty(t, next.lost)
		b.consul.On(nil)
		next.stops("done")
		h.stops("done")
	})
}

// Thousands of orphans are one line of log.
func TestManyOrphansAreOneLine(t *testing.T) {
	var out syncBuffer
	bubbleLogging(t, hclog.New(&hclog.LoggerOptions{Output: &out}), func(b *instance) {
		h := b.hold()
		h.acquired()
		session := b.consul.Get(lockKey).Session
		for i := range 300 {
			b.consul.Put(fmt.Sprintf("p/10.78.%d.%d/.lock", i/256, i%256), "", session)
		}
		synctest.Sleep(3 * time.Second)
		assert.Empty(t, b.consul.Get("p/10.78.1.43/.lock").Session)
		h.stops("done")
	})
	assert.Equal(t, 1, strings.Count(out.String(), "releasing orphaned locks"), out.String())
	assert.Contains(t, out.String(), "locks=300")
}

// Where hosts die and others come under new names, their keys do not pile up.
func TestKeysOfFormerMembersAreRemoved(t *testing.T) {
	bubble(t, func(b *instance) {
		key := func(i int) string { return fmt.Sprintf("p/.members/spot-%d", i) }
		enroll := func(i int) (session string) {
			session = fmt.Sprint("session of ", i)
			b.consul.Begin(session, sessionName)
			b.consul.Put(key(i), fmt.Sprintf(`{"node":"spot-%d","vips":{}}`, i), session)
			return session
		}
		for i := range 200 {
			b.consul.Destroy(enroll(i))
		}
		enroll(200)
		late := enroll(201)
		h := b.hold()
		h.acquired()
		synctest.Sleep(formerRounds*formerRound - joinWaitLimit)
		assert.NotNil(t, b.consul.Get(key(0)), "it may be starting again")
		b.consul.Destroy(late)
		synctest.Sleep(formerRound + 2*joinWaitLimit)
		assert.NotNil(t, b.consul.Get(key(201)), "it may have lost Consul only for a moment")
		for i := range 200 {
			assert.Nil(t, b.consul.Get(key(i)))
		}
		assert.NotNil(t, b.consul.Get(key(200)), "it lives")
		h.stops("done")
	})
}

func TestWhatDelaysForgettingAMember(t *testing.T) {
	for name, event := range map[string]func(*instance){
		"it is heard": func(b *instance) { b.process.Heard("spot") },
		"an outage": func(b *instance) {
			b.answerAll(http.StatusInternalServerError)
			synctest.Sleep(5 * time.Second)
			b.consul.On(nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(b *instance) {
				formerAfter := func(d time.Duration) map[string]kv.Former {
					synctest.Sleep(d)
					s, _ := b.process.State()
					return s.Former
				}
				b.consul.Put("p/.members/spot", `{}`, "")
				synctest.Sleep(formerRounds / 2 * formerRound)
				b.consul.Delete("p/.members/spot") // as an older member does
				event(b)
				assert.Contains(t, formerAfter((formerRounds-1)*formerRound), "spot")
				assert.Empty(t, formerAfter(3*formerRound))
			})
		})
	}
}

func TestAFormerMemberIsLeftToItsSegment(t *testing.T) {
	with := func(lock string) kv.Member { return kv.Member{VIPs: map[string]int{lock: 100}} }
	s := &kv.State{Members: map[string]kv.Member{"h1": with("a"), "h2": with("b")}}
	assert.True(t, wouldHear(s, "h1", with("a")))
	assert.False(t, wouldHear(s, "h1", with("b")))
	assert.True(t, wouldHear(s, "h1", with("c")), "nobody is left there")
}

func TestALockThatWasGivenAwayIsNoOrphan(t *testing.T) {
	all := contenders{orphans: map[string]bool{}}
	all.endOrphan("a", writeID{index: 8})
	assert.False(t, all.beginOrphan(&kv.State{Index: 7}, "a"), "this State does not show the release")
	assert.True(t, all.beginOrphan(&kv.State{Index: 8}, "a"))
}
