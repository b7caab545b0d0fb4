package simulation

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

// A report that is reworded must not turn into a lesser one.
func TestGraveWordsAreInUse(t *testing.T) {
	names, err := filepath.Glob("*.go")
	require.NoError(t, err)
	var judges strings.Builder
	for _, name := range names {
		if name != "violations.go" && !strings.HasSuffix(name, "_test.go") {
			source, err := os.ReadFile(name)
			require.NoError(t, err)
			judges.Write(source)
		}
	}
	for _, words := range graveWords {
		assert.True(t, strings.Contains(judges.String(), words), "no judge reports %q", words)
	}
}

func TestKindOfAViolation(t *testing.T) {
	assert.Equal(t, "_ took _ to stop", kindOf("%s took %s to stop", []any{"h1", sec}))
	assert.Equal(t, "_ is down _ after a dead host, whose bound is _",
		kindOf("%s %v", []any{"fd77::100", errors.New("is down 1.3s after a dead host, whose bound is 1.2s")}))
}

// A foreign session takes the lock, of which the judge is not told.
func TestALateAddressIsGraveOnlyIfItStaysDown(t *testing.T) {
	for lasts, grave := range map[time.Duration]bool{10 * sec: false, 2 * time.Minute: true} {
		inVariants(t, 1, func(t *testing.T, seed uint64) {
			s := newScript(t, seed, shippedConfig(), 2)
			found := s.judged(func() {
				foreign, err := s.consul.CreateSession(simconsul.Session{Node: s.owner().name})
				assert.NoError(t, err)
				assert.NoError(t, s.consul.Delete(s.lockOf(s.addr)))
				assert.NoError(t, s.consul.Acquire(s.lockOf(s.addr), "", foreign))
				time.AfterFunc(lasts, func() { _ = s.consul.DestroySession(foreign) }) // the cluster may have ended
			})
			assert.Contains(t, found, "is down")
			assert.Equal(t, grave, s.failures.anyGrave(), found)
		})
	}
}
