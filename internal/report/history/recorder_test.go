package history

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// alone is the only member, h1.
type alone struct{}

func (alone) Node() string           { return "h1" }
func (alone) Contact() lease.Contact { return lease.Contact{} }
func (alone) State() (*kv.State, <-chan struct{}) {
	return &kv.State{Members: map[string]kv.Member{"h1": {}, "quiet": {}}}, nil
}

// rig is a Recorder at work on a simulated Consul.
type rig struct {
	*Recorder
	consul *simconsul.Consul
	stop   func()
	log    bytes.Buffer // read it after stop
}

func recording(t *testing.T, test func(t *testing.T, r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{consul: simconsul.New(t)}
		api, closeAPI := r.consul.Client(consul.Transport)
		defer closeAPI()
		client := consul.New(api, nil)
		defer client.Close()
		r.Recorder = NewRecorder(client, "p", "", alone{}, hclog.New(&hclog.LoggerOptions{Output: &r.log}))
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() { r.Run(ctx) })
		r.stop = func() { cancel(); running.Wait() }
		defer r.stop()
		test(t, r)
	})
}

func (r *rig) entries() []entry {
	synctest.Wait()
	pair := r.consul.Get("p.history/h1")
	if pair == nil {
		return nil
	}
	return decode(consul.Value{Data: pair.Value}).Entries
}

func address(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}) }

func TestAddressesThatMoveTogetherAreOneWrite(t *testing.T) {
	recording(t, func(t *testing.T, r *rig) {
		for i := range 1000 {
			r.Acquired(Acquisition{Addr: address(i)})
			time.Sleep(time.Millisecond)
		}
		assert.Empty(t, r.entries(), "while they move")
		time.Sleep(time.Second)
		require.Len(t, r.entries(), 1)
		assert.Len(t, r.entries()[0].Addresses, 1000)
		assert.Equal(t, 1, r.consul.Count("PUT /v1/kv/"))
	})
}

func TestAnAddressKeepsItsOrder(t *testing.T) {
	recording(t, func(t *testing.T, r *rig) {
		r.Acquired(Acquisition{Addr: address(1)})
		r.Left(Departure{Addr: address(2)})
		r.Acquired(Acquisition{Addr: address(2)})
		r.stop()
		assert.Len(t, r.entries(), 3, "written at the end")
	})
}

func TestADepartureTellsHowLongTheCheckHadFailed(t *testing.T) {
	recording(t, func(t *testing.T, r *rig) {
		hangs := cause.Since(cause.FailedCheck.Errorf("check web: timed out"), time.Now())
		time.Sleep(54 * time.Second)
		for i := range 2 {
			r.Left(Departure{Addr: address(i), Reason: kv.ErrUnfit, Unfit: hangs, To: "h2"})
			time.Sleep(together / 2)
		}
		r.Left(Departure{Addr: address(2), Reason: cause.Requested.Errorf("moved"), Unfit: hangs, To: "h2"})
		r.stop()
		entries := r.entries()
		require.Len(t, entries, 2, "addresses that move together stay one entry")
		assert.Equal(t, "check web: timed out; the check had failed for 54.1s", entries[0].Detail)
		assert.Nil(t, entries[0].Down)
		assert.Equal(t, "moved", entries[1].Detail)
	})
}

// nameless is h1 before its Consul agent has answered.
type nameless struct{ alone }

func (nameless) Node() string { return "" }

func TestADepartureWaitsForTheNodeName(t *testing.T) {
	recording(t, func(t *testing.T, r *rig) {
		r.stop()
		r.member = nameless{}
		r.Left(Departure{Addr: address(1)})
		require.Error(t, r.write(t.Context()))
		r.member = alone{}
		require.NoError(t, r.write(t.Context()))
		assert.Equal(t, "h1", r.entries()[0].From)
	})
}

func TestAMemberThatReturnsALockHasNotServed(t *testing.T) {
	returned := kv.Record{State: kv.RecordHandover, From: "h2", Node: "h1", Hops: 1, At: new(time.Now())}
	forwarded := kv.Record{State: kv.RecordHandover, From: "h2", Node: "h1", Hops: 1}
	assert.True(t, Acquisition{Previous: returned}.entry("h1").doubtful)
	assert.True(t, Acquisition{Previous: returned.Unserved()}.entry("h3").doubtful, "h1 could not take it back")
	assert.False(t, Acquisition{Previous: forwarded}.entry("h1").doubtful, "it still names the owner")
}

func TestAStandInDoubtsAHolderThatMayNotHaveServed(t *testing.T) {
	for name, tt := range map[string]struct {
		record          kv.Record
		heard, doubtful bool
	}{
		"the owner":             {record: kv.Record{State: kv.RecordHeld, Node: "h3"}},
		"a successor":           {record: kv.Record{State: kv.RecordHandover, From: "h2", Node: "h3"}, doubtful: true},
		"the lock has moved on": {record: kv.Record{State: kv.RecordHeld, Node: "h2"}, doubtful: true},
		"another stand-in":      {record: kv.Record{State: kv.RecordHeld, Node: "h2"}, heard: true},
	} {
		t.Run(name, func(t *testing.T) {
			recording(t, func(t *testing.T, r *rig) {
				r.StoodIn(address(1), "h3", tt.heard, tt.record, cause.DeadProcess, time.Time{})
				r.stop()
				assert.Equal(t, tt.doubtful, r.entries()[0].Doubtful)
			})
		})
	}
}

// The time in a record is that of another host's clock.
func TestDownIsNotTakenFromARecord(t *testing.T) {
	recording(t, func(t *testing.T, r *rig) {
		r.Acquired(Acquisition{Addr: address(1), Previous: kv.Record{State: kv.RecordReleased, Node: "h2", At: new(time.Now().Add(-5 * time.Second))}})
		r.stop()
		assert.Nil(t, r.entries()[0].Down)
	})
}

func TestAnOutageIsWrittenAfterwards(t *testing.T) {
	recording(t, func(t *testing.T, r *rig) {
		lost := 0
		r.consul.On(func(w http.ResponseWriter, q *http.Request) bool {
			if q.Method != http.MethodPut || lost == 3 {
				return false
			}
			lost++
			r.consul.Serve(q) // it is carried out, and its answer is lost
			http.Error(w, "No cluster leader", http.StatusInternalServerError)
			return true
		})
		r.Left(Departure{Addr: address(1)})
		time.Sleep(time.Minute)
		assert.Len(t, r.entries(), 1)
		assert.Equal(t, 4, r.consul.Count("PUT /v1/kv/"))
	})
}

func TestAConsulThatHangsDelaysOnlyTheEnd(t *testing.T) {
	recording(t, func(t *testing.T, r *rig) {
		r.consul.On(func(_ http.ResponseWriter, q *http.Request) bool { <-q.Context().Done(); return true })
		r.Left(Departure{Addr: address(1)})
		time.Sleep(time.Second)
		began := time.Now()
		r.Left(Departure{Addr: address(2)})
		assert.Zero(t, time.Since(began))
		r.stop()
		assert.Equal(t, lastWrite, time.Since(began))
		assert.Contains(t, r.log.String(), "the last moves are missing")
	})
}

func TestAMissingRuleIsOneLine(t *testing.T) {
	recording(t, func(t *testing.T, r *rig) {
		r.consul.SetToken("", simconsul.Token{})
		for i := range 3 {
			r.Acquired(Acquisition{Addr: address(i)})
			time.Sleep(time.Minute)
		}
		assert.Equal(t, 3, r.consul.Count("GET /v1/kv/"), "one try for each move")
		r.consul.DisableACLs()
		r.stop()
		assert.Len(t, r.entries(), 3)
		assert.Equal(t, 1, strings.Count(r.log.String(), "\n"))
		assert.Contains(t, r.log.String(), `key_prefix "p.history/" { policy = "write" }`)
	})
}

func TestJournalsOfMembersThatHaveGoneExpire(t *testing.T) {
	recording(t, func(t *testing.T, r *rig) {
		seen := fmt.Sprintf(`{"seen":%q}`, time.Now().Format(time.RFC3339))
		for name, value := range map[string]string{"h1": seen, "gone": seen, "quiet": seen, commandsJournal: seen, "notes": "no journal"} {
			require.NoError(t, r.consul.Cluster.Put("p.history/"+name, value))
		}
		time.Sleep(retention)
		assert.Len(t, r.consul.List("p.history/"), 5)
		time.Sleep(2 * upkeepInterval)
		assert.Len(t, r.consul.List("p.history/"), 4)
		assert.Nil(t, r.consul.Get("p.history/gone"))
	})
}

func TestAnAddressThatFlapsPushesOutNoOther(t *testing.T) {
	many := got(1, "h2", "h1", cause.Stop, address(1).String())
	for i := range maxAddresses - 1 {
		many.Addresses = append(many.Addresses, fmt.Sprintf("fd77:7777:7777:7777:7777:7777:7777:%x", 0x1000+i))
	}
	entries := []entry{got(0, "h2", "h1", cause.DeadHost, "10.0.0.9"), many}
	for i := range 1000 {
		entries = append(entries, got(2+i, "h2", "h1", cause.FailedCheck, "10.0.0.7"))
	}
	entries = trim(entries)
	assert.Equal(t, []cause.Cause{cause.DeadHost, cause.Stop}, []cause.Cause{entries[0].Cause, entries[1].Cause})
	assert.Equal(t, at(1001), entries[len(entries)-1].Time)
	encoded, err := json.Marshal(entries)
	require.NoError(t, err)
	assert.Less(t, len(encoded), maxJournal)
}

// One failed request is enough to make a keeper of an owner whose session is destroyed.
func TestAKeeperBlamesNoOutageThatItHasNotSeen(t *testing.T) {
	r := NewRecorder(nil, "p", "", alone{}, hclog.NewNullLogger())
	r.Left(Departure{Addr: netip.MustParseAddr("10.0.0.1"), Reason: cause.InferredOutage.Wrap(cause.Outage.Errorf("the lock has moved on"))})
	assert.Equal(t, cause.Unknown, r.batch.finish()[0].Cause)
}
