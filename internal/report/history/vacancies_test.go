package history

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// lockedBy returns keys in which the lock of the first address has a session and no record. The member h2 has the session s2.
func lockedBy(session string) *kv.State {
	return &kv.State{Locks: map[string]kv.Lock{"10.0.0.1": {Session: session}}, Members: map[string]kv.Member{"h2": {Session: "s2"}}}
}

func TestTimeUnderConsulLockIsNoDowntime(t *testing.T) {
	const (
		foreign = "62000 [10.0.0.1] >h1 vacant (consul lock or another program had the lock) 2s"
		vacant  = "62000 [10.0.0.1] >h1 vacant (it had no owner since h1 left (requested)) "
	)
	for name, tt := range map[string]struct {
		session string    // that h1 sees on the lock for a minute
		found   kv.Record // two seconds later
		want    string
	}{
		"it leaves an empty key":         {"other", kv.Record{}, foreign},
		"it deletes the key":             {"other", kv.Record{Node: "h1"}.Deleted(nil), foreign},
		"h1 has not seen it":             {"", kv.Record{}, vacant},
		"a member's key was overwritten": {"s2", kv.Record{}, vacant},
		"nobody had the lock":            {"", kv.Record{State: kv.RecordReleased, Node: "h1", At: &noon}, vacant + "1m2s"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(noon))
				r := NewRecorder(nil, "p", "", alone{}, hclog.NewNullLogger())
				r.Left(Departure{Addr: address(1), Reason: kv.ErrNobody})
				r.vacancies.observe(lockedBy(tt.session), "h1", time.Now())
				time.Sleep(time.Minute)
				r.vacancies.observe(lockedBy(""), "h1", time.Now())
				time.Sleep(2 * time.Second)
				r.Acquired(Acquisition{Addr: address(1), Previous: tt.found})
				assert.Equal(t, []string{tt.want}, lines(Merge(journalsOf(r.batch.finish()...), nil))[1:])
			})
		})
	}
}

func TestConsulLockStillHasTheLock(t *testing.T) {
	journals := journalsOf(gave(0, "h1", "", cause.Requested), entry{Kind: command, Time: at(5), From: "h1", Detail: "root@h1"})
	assert.Equal(t, []string{"0 [10.0.0.1] h1> requested (told, by root@h1; then consul lock or another program got the lock) "}, lines(Merge(journals, lockedBy("other"))))
}
