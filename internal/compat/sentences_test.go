package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

// Some facts stand in Consul only as English text, which an agent or a command of another release compares with its own.
// These sentences are protocol, and must never be reworded. Give a new fact a field instead.

func TestExportedSentences(t *testing.T) {
	foreign := &netif.ForeignError{Addr: netip.MustParseAddr("10.77.0.100"), Interface: "eth0"}
	for _, s := range []struct {
		err        error
		text, uses string
	}{
		{kv.ErrServed, "that node serves the address", "a lock does not go back and forth between a holder and a stand-in"},
		{kv.ErrUnfit, "the service is not fit", "a host knows that it lost a pool's address by a failed check"},
		{kv.ErrServiceLeft, "its service has left this node", "a pool's address becomes free for another service"},
		{foreign, "10.77.0.100 is already bound to eth0 by another program", "the members wait for keepalived"},
		{netif.ErrNoInterface, "no such interface", "the members know that a host is without the interface"},
		{kv.ErrPinned, "pinned to that node", "history explains a move"},
		{kv.ErrDrained, "this node is drained", "history explains a move"},
		{lease.ErrLockLost, "lock lost", "history explains a move"},
		{lease.ErrSessionLost, "session lost", "history explains a move"},
		{consul.ErrNoSession, "no such session in Consul", "history explains a move"},
	} {
		assert.EqualError(t, s.err, s.text, "by this sentence %s", s.uses)
	}
}

// unexportedSentences are the others, as their writers and readers spell them, by the folder below which they stand.
var unexportedSentences = map[string][]string{
	"lease": {
		// The reasons in a lock's record, which history and status take apart.
		"stopped without releasing it",
		"released: %w",
		"released: ",
		"transferred to %s: %w",
		"transfer to %s not confirmed by Consul: %w",
		"taken over by %s: this host did not answer on the wire",
		"its key has no session",
	},
	"internal/agent": {
		// Why a member is not fit, which doctor reads in its key.
		"check %s: %s",
		"check %s: %w",
		"the check has not run yet",
	},
	"internal/system": {
		// The results of checks in those reasons.
		"it has not run yet",
	},
	"internal/cli": {
		// The reason of a planned stop, which status finds in the history.
		"stopped by signal: %s",
		"stopped by signal",
	},
	"internal/report": {
		// The settings in a member's key.
		", but ",
		"an interface",
		// The reasons in a lock's record.
		"stopped without releasing it",
		`^(transferred to \S+|transfer to \S+ not confirmed by Consul|released): `,
		"taken over by",
		"session lost: no such session",
		"lock lost: its key has no session",
		// The details by which history merges the journals of all members.
		"its session ended while its host still answered: the process died, hung or lost its Consul agent",
		"this host's previous process ended without releasing it",
		"kept through an outage of Consul",
		"taken over without the lock, because Consul did not answer",
		"consul lock or another program had the lock",
		"its session ended while Consul did not answer",
		"its session ended soon after a request to Consul had failed",
		"the keys in Consul show that the lock has moved on",
	},
}

func TestUnexportedSentences(t *testing.T) {
	for folder, sentences := range unexportedSentences {
		has := literalsBelow(t, filepath.Join(root, folder))
		for _, sentence := range sentences {
			assert.True(t, has[sentence], "%s no longer has %q, which other releases read or write", folder, sentence)
		}
	}
}

// literalsBelow returns the strings in the source below a folder, without its tests.
func literalsBelow(t *testing.T, folder string) map[string]bool {
	t.Helper()
	found := map[string]bool{}
	require.NoError(t, filepath.WalkDir(folder, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
				text, _ := strconv.Unquote(literal.Value) // the parser has accepted it
				found[text] = true
			}
		}
		return nil
	}))
	return found
}
