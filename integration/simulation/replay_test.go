package simulation

import (
	"context"
	cryptorand "crypto/rand"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) {
	cryptorand.Reader = nonces{}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(800) // the heap is small, and almost all of it is garbage
	}
	debug.SetMemoryLimit(1 << 30)
	m.Run()
}

// nonces draws the program's nonces like its jitter, so that they repeat with it.
type nonces struct{}

func (nonces) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = byte(rand.Uint32())
	}
	return len(b), nil
}

// replays reports whether the tests were built with the overlay of ./replay.
func replays(t *testing.T) bool {
	var drawn [2]uint64
	for i := range drawn {
		synctest.Test(t, func(*testing.T) { drawn[i] = rand.Uint64() })
	}
	return drawn[0] == drawn[1]
}

// needsOverlay skips a test that runs agents under plain "go test". With Go's own scheduler it could meet a rare violation
// by chance, and nobody could repeat that. It does run if make or -run asks for it.
func needsOverlay(t *testing.T) {
	t.Helper()
	asked := os.Getenv("INTEGRATION_SIMULATE") != "" || flag.Lookup("test.run").Value.String() != ""
	if !asked && !replays(t) {
		t.Skip("needs the overlay for exact replay, which make simulation adds")
	}
}

// TestReplay runs clusters here, after others, and then each alone in a process whose collector interrupts it often.
func TestReplay(t *testing.T) {
	if !replays(t) {
		t.Skip("needs the overlay for exact replay, which make check adds")
	}
	chosen, seen := allFaults()[:6], map[digest]bool{}
	for _, seed := range seeds(t)[:4] {
		want := run(t, seed, chosen, func(*cluster) {}).log.digest()
		require.NotContains(t, seen, want, "two seeds have one digest")
		seen[want] = true

		alone := exec.CommandContext(t.Context(), os.Args[0], "-test.run=TestSimulate", "-out", t.TempDir(),
			"-only", fmt.Sprint(seed), "-inject", formatNumbers(chosen))
		alone.Env = append(os.Environ(), "GOGC=50", "GOMAXPROCS=2")
		output, err := alone.CombinedOutput()
		require.NoError(t, err, "%s", output)
		require.Contains(t, string(output), "digest "+want.String(), "cluster %d", seed)
	}
}

// A stopped timer stays in the runtime's heap until another one is added. If it is reset before that, it draws no new random number.
func TestReplayOfStoppedTimersBesideTheCollector(t *testing.T) {
	if !replays(t) {
		t.Skip("needs the overlay for exact replay, which make check adds")
	}
	drawAfterTimers := func() (drawn uint64) {
		synctest.Test(t, func(*testing.T) {
			var timers [2]*time.Timer
			for i := range timers {
				timers[i] = time.AfterFunc(sec, func() {})
				timers[i].Stop()
			}
			for i := range 2_000_000 {
				timers[i%2].Reset(sec)
				timers[i%2].Stop()
			}
			drawn = rand.Uint64()
		})
		return drawn
	}
	want := drawAfterTimers()

	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	ctx, stop := context.WithCancel(t.Context())
	var collecting sync.WaitGroup
	defer collecting.Wait()
	defer stop()
	collecting.Go(func() {
		for ctx.Err() == nil {
			runtime.GC()
		}
	})
	require.Equal(t, want, drawAfterTimers())
}
