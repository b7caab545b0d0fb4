package simulation

import (
	cryptorand "crypto/rand"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime/debug"
	"testing"
	"testing/synctest"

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
