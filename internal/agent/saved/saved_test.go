package saved

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/agent/discovery"
	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/internal/system/health"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// format1 returns a file of the first format, which every later release must read. Its date is the start time of a synctest
// bubble.
func format1(t testing.TB) []byte {
	data, err := os.ReadFile("testdata/1.json")
	require.NoError(t, err)
	return data
}

var served = []netip.Addr{netip.MustParseAddr("10.77.0.100")}

func TestFormat1(t *testing.T) {
	data := format1(t)
	for _, step := range []string{"as stored", "as rewritten"} {
		s, err := decode(data)
		require.NoError(t, err, step)
		keys := s.Keys
		assert.Equal(t, []any{"h1", "consul-vip", uint64(90), true}, []any{s.Node, s.Prefix, keys.Index, keys.Filtered}, step)
		assert.Equal(t, "0123456789ab", keys.Locks["10.77.0.100"].Record.Keep, step)
		assert.Equal(t, "h1", keys.ServedBy("10.77.0.100"), step)
		status, _ := keys.Owner("10.77.0.101")
		assert.Equal(t, kv.StatusForeign, status, step)
		assert.Equal(t, kv.Nobody, keys.Pin("10.77.0.102"), step)
		assert.True(t, keys.Drained("h2") && keys.MayStandIn("10.77.0.100"), step)
		assert.Equal(t, &kv.Unheard{Node: "h1", Member: 10}, keys.Unheard("h1"), step)
		assert.Equal(t, peer.ParseMACs([]string{"02:00:00:00:00:02"}), peer.MACsOf(keys, "h2"), step)
		assert.Equal(t, []any{Boot{"b1", 5 * time.Second}, []int64{59000}, served}, []any{s.Boot, s.Adoptions, s.Left}, step)
		assert.Equal(t, map[string]health.State{"web": {Known: true, Fit: true}, "db": {Known: true, Reason: "critical"}}, s.Checks, step)
		assert.Equal(t, []discovery.Instance{
			{ID: "web-1", Service: "web", Tags: []string{"consul-vip.address=10.77.0.100"}, Health: discovery.Healthy},
		}, s.Instances, step)
		data, err = s.encode()
		require.NoError(t, err, step)
	}
}

func TestWarningsAreSavedWithoutTheOutput(t *testing.T) {
	s, err := decode(format1(t))
	require.NoError(t, err)
	s.Checks["web"] = health.State{Known: true, Fit: true, Warning: true, Reason: "up is warning", Output: "hunter2"}
	s.Instances = []discovery.Instance{{ID: "web-1", Port: 80, Checked: true, Health: discovery.Healthy, Warning: true, Detail: "up is warning"}}
	data, err := s.encode()
	require.NoError(t, err)
	assert.NotContains(t, string(data), "hunter2")
	again, err := decode(data)
	require.NoError(t, err)
	assert.Equal(t, health.State{Known: true, Fit: true, Warning: true, Reason: "up is warning"}, again.Checks["web"])
	assert.Equal(t, s.Instances, again.Instances)
}

// Version 0.6.0 wrote this file, with the fields that it added to the format.
func TestAddedFields(t *testing.T) {
	data, err := os.ReadFile("testdata/0.6.0.json")
	require.NoError(t, err)
	for _, step := range []string{"read", "rewritten"} {
		s, err := decode(data)
		require.NoError(t, err, step)
		assert.Equal(t, time.Hour, s.Written.Sub(s.learned), step)
		assert.Equal(t, s.Written, s.Restarted, step)
		assert.Equal(t, map[string]string{"web": "0123456789abcdef"}, s.Definitions, step)
		data, err = s.encode()
		require.NoError(t, err, step)
	}
}

// FuzzDecode checks that a file which is read can be used, and says the same after it was rewritten.
func FuzzDecode(f *testing.F) {
	f.Add(format1(f))
	f.Add([]byte(`{"version":1,"node":"h1","keys":[{"key":"/.members/h1","session":"s","value":"{}"}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := decode(data)
		if err != nil {
			return
		}
		s = s.after(Start{Leftovers: true}, s.Boot)
		peer.MACsOf(s.Keys, s.Node)
		for name := range s.Keys.Locks {
			s.Keys.Ahead(name, s.Node, func(string) bool { return false })
			_ = s.Keys.NoFailover(name)
		}
		s.Written, s.learned = time.Now(), time.Now()
		data, err = s.encode()
		require.NoError(t, err)
		again, err := decode(data)
		require.NoError(t, err)
		assert.Equal(t, s.Keys.Pins, again.Keys.Pins)
		assert.Equal(t, s.Keys.Drains, again.Keys.Drains)
		assert.Len(t, again.Keys.Members, len(s.Keys.Members))
	})
}

// fakeDisk is safe for concurrent use.
type fakeDisk struct {
	boot Boot
	hung chan struct{} // if not nil, a write waits until it closes

	mu      sync.Mutex // guards all following fields
	file    []byte
	refusal error
	writes  int
}

func (d *fakeDisk) Boot() Boot { return d.boot }

func (d *fakeDisk) Read() ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.file == nil {
		return nil, fs.ErrNotExist
	}
	return d.file, nil
}

func (d *fakeDisk) Write(data []byte) error {
	if d.hung != nil {
		<-d.hung
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.refusal == nil {
		d.file, d.writes = data, d.writes+1
	}
	return d.refusal
}

// writesAfter returns how often the file has been written, some time from now.
func (d *fakeDisk) writesAfter(wait time.Duration) int {
	synctest.Sleep(wait)
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.writes
}

var sameBoot = Boot{"b1", 5 * time.Second}

// start runs the Saver of a process that has found addresses, until stop is called.
func start(t *testing.T, d *fakeDisk) (s *Saver, stop func()) {
	s = NewSaver(d, hclog.NewNullLogger())
	return s, run(t, s, true)
}

func run(t *testing.T, s *Saver, leftovers bool) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx, Start{Prefix: "consul-vip", Uptime: time.Minute, Leftovers: leftovers}) })
	return func() { cancel(); running.Wait() }
}

func previous(t *testing.T, d *fakeDisk) (*State, error) {
	s, stop := start(t, d)
	defer stop()
	return s.Previous(t.Context())
}

func TestUselessFiles(t *testing.T) {
	good := string(format1(t))
	for want, tt := range map[string]struct {
		file    string
		refusal error
	}{
		"file does not exist":          {},
		"damaged: unexpected end":      {file: good[:len(good)/2]},
		"no version or no node":        {file: "{}"},
		"format 2 of a later release":  {file: `{"version":2,"keys":{}}`},
		`of the prefix "other"`:        {file: strings.ReplaceAll(good, `"consul-vip`, `"other`)},
		"outside its prefix":           {file: strings.Replace(good, `"prefix": "consul-vip"`, `"prefix": "other"`, 1)},
		"cannot be rewritten: no room": {file: good, refusal: errors.New("no room")},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &fakeDisk{refusal: tt.refusal}
			if tt.file != "" {
				d.file = []byte(tt.file)
			}
			_, err := previous(t, d)
			assert.ErrorContains(t, err, want)
			assert.Equal(t, tt.file, string(d.file), "the file must stay until there is something to save")
		})
	}
}

func TestChangedResultIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &fakeDisk{file: format1(t)}
		s, stop := start(t, d)
		known, err := s.Previous(t.Context())
		require.NoError(t, err)
		k := known.Knowledge
		s.Set(k)
		before := d.writesAfter(time.Minute)
		k.Checks = map[string]health.State{"web": {Known: true, Reason: "no disk"}}
		s.Set(k)
		assert.Equal(t, before+1, d.writesAfter(time.Second))
		stop()
		assert.Contains(t, string(d.file), "no disk")
	})
}

// TestOnlyConsulRenewsTheKeys has a process run while its saved keys become a week old, and then starts another.
func TestOnlyConsulRenewsTheKeys(t *testing.T) {
	for name, tt := range map[string]struct{ consulAnswers, serves, usable bool }{
		"without Consul":            {},
		"with Consul":               {consulAnswers: true, usable: true},
		"an address is still bound": {serves: true, usable: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &fakeDisk{file: format1(t)}
			time.Sleep(maxAge / 2)
			s, stop := start(t, d)
			known, err := s.Previous(t.Context())
			if tt.consulAnswers {
				known, err = decode(format1(t))
			}
			require.NoError(t, err)
			s.Set(known.Knowledge)
			time.Sleep(maxAge/2 + time.Second)
			stop()

			s = NewSaver(d, hclog.NewNullLogger())
			defer run(t, s, tt.serves)()
			if _, err := s.Previous(t.Context()); tt.usable {
				assert.NoError(t, err, name)
			} else {
				assert.ErrorContains(t, err, "over a week old", name)
			}
		})
	}
}

func TestAHugeFileIsIgnored(t *testing.T) {
	d := Directory(t.TempDir())
	require.NoError(t, d.Write(format1(t)))
	require.NoError(t, os.Truncate(d.path(), 65<<20))
	var log strings.Builder
	s := NewSaver(d, hclog.New(&hclog.LoggerOptions{Output: &log}))
	defer run(t, s, false)()
	_, err := s.Previous(t.Context())
	assert.ErrorContains(t, err, "size limit of 64 MiB")
	assert.Contains(t, log.String(), "ignoring the saved state")
}

func TestAFileDatedInTheFutureIsAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := previous(t, &fakeDisk{file: []byte(strings.Replace(string(format1(t)), "2000-", "2030-", 1))})
		assert.NoError(t, err)
	})
}

func TestABootLeavesOnlyTheKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := previous(t, &fakeDisk{file: format1(t), boot: Boot{ID: "b2"}})
		require.NoError(t, err)
		assert.Len(t, s.Keys.Members, 1)
		assert.Zero(t, len(s.Checks)+len(s.Instances)+len(s.Left))
	})
}

func TestCannotKeep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &fakeDisk{file: format1(t), boot: sameBoot}
		for n, want := range []error{nil, nil, nil, nil, kv.ErrCrashLoop} { // the first start follows a planned restart
			s, err := previous(t, d)
			require.NoError(t, err)
			assert.Equal(t, want, s.CannotKeep(sameBoot), n)
			assert.Equal(t, n == 0, len(s.Left) > 0, n)
			assert.Equal(t, errSuspended, s.CannotKeep(Boot{"b1", 6 * time.Second}))
		}
	})
}

func TestWhenItWrites(t *testing.T) {
	known, err := decode(format1(t))
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		d := &fakeDisk{boot: sameBoot}
		s, stop := start(t, d)
		assert.ErrorIs(t, s.AnnounceRestart(t.Context(), nil), errNothingKnown)
		s.Set(Knowledge{Node: "h1", Keys: known.Keys})
		s.Set(known.Knowledge)
		assert.Zero(t, d.writesAfter(settle/2), "a takeover may be under way")
		assert.Equal(t, 1, d.writesAfter(settle))
		s.Set(known.Knowledge)
		assert.Equal(t, 1, d.writesAfter(rewrite/2), "nothing has changed")
		assert.Equal(t, 2, d.writesAfter(rewrite/2))

		d.mu.Lock()
		d.refusal = errors.New("no room")
		d.mu.Unlock()
		s.Set(Knowledge{Node: "h1", Keys: known.Keys})
		assert.Equal(t, 2, d.writesAfter(time.Second))
		d.mu.Lock()
		d.refusal = nil
		d.mu.Unlock()
		assert.Equal(t, 3, d.writesAfter(retry))

		require.NoError(t, s.AnnounceRestart(t.Context(), served))
		announced, err := decode(d.file)
		require.NoError(t, err)
		assert.Equal(t, served, announced.Left)
		s.Set(known.Knowledge)
		stop()
		last, err := previous(t, d)
		require.NoError(t, err)
		assert.Empty(t, last.Left, "a process that stops after all leaves nothing")
		assert.Equal(t, known.Checks, last.Checks, "a process that ends saves its last change")
	})
}

func TestADiskThatHangsDelaysNoExit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &fakeDisk{file: format1(t), hung: make(chan struct{})}
		defer close(d.hung)
		_, stop := start(t, d)
		began := time.Now()
		stop()
		assert.Equal(t, lastWrite, time.Since(began))
	})
}

func TestDirectory(t *testing.T) {
	d := Directory(filepath.Join(t.TempDir(), "missing"))
	require.NoError(t, d.Write([]byte("first")))
	require.NoError(t, os.WriteFile(d.path()+".new", []byte("of a crash"), 0o644))
	require.NoError(t, d.Write([]byte("second")))
	data, err := d.Read()
	require.NoError(t, err)
	assert.Equal(t, "second", string(data))
	entries, err := os.ReadDir(string(d))
	require.NoError(t, err)
	require.Len(t, entries, 1)
	info, err := entries[0].Info()
	require.NoError(t, err)
	assert.Equal(t, fs.FileMode(0o600), info.Mode())

	first, second := d.Boot(), d.Boot()
	assert.NotEmpty(t, first.ID)
	assert.InDelta(t, first.Suspended, second.Suspended, float64(suspendError))
}
