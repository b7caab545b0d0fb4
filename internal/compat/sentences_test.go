package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/agent/discovery"
	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

// This release reads fields. But 0.15.0 takes some sentences in Consul apart, so they stay as they are while it is the last
// release. After that, delete this file.

func TestExportedSentences(t *testing.T) {
	for _, s := range []struct {
		err        error
		text, uses string
	}{
		{kv.ErrServed, "that node serves the address", "a lock does not go back and forth between a holder and a stand-in"},
		{kv.ErrUnfit, "the service is not fit", "a host knows that it lost a pool's address by a failed check"},
		{kv.ErrServiceLeft, "its service has left this node", "a pool's address becomes free for another service"},
		{kv.ErrPinned, "pinned to that node", "history explains a move"},
		{kv.ErrDrained, "this node is drained", "history explains a move"},
		{lease.ErrLockLost, "lock lost", "history explains a move"},
		{lease.ErrSessionLost, "session lost", "history explains a move"},
		{consul.ErrNoSession, "no such session in Consul", "history explains a move"},
		{netif.ErrNoInterface, "no such interface", "the members know that a host is without the interface"},
	} {
		assert.EqualError(t, s.err, s.text, "by this sentence %s", s.uses)
	}
}

// TestSentencesOfMembers reads each reason from a key without meanings, in the way of 0.15.0.
func TestSentencesOfMembers(t *testing.T) {
	for _, reason := range []error{
		peer.StrangerError(net.HardwareAddr{2, 0, 0, 0, 0, 0x66}),
		peer.OtherProgramError("lo"),
		discovery.Grant{Health: discovery.Unhealthy}.Unfit(),
		discovery.Grant{Health: discovery.Unhealthy, Detail: `check "up" is critical`}.Unfit(),
		discovery.Grant{Health: discovery.Unchecked, Detail: `check "up" has not run yet`}.Unfit(),
	} {
		key := kv.Member{Ineligible: map[string][]string{reason.Error(): {"10.0.0.1"}}}.Encode()
		keys := kv.Next(nil, kv.NewKeys("p"), kv.List{Pairs: api.KVPairs{{Key: "p/.members/h1", Session: "s", Value: key}}})
		require.NotZero(t, kv.MeaningOf(reason), reason)
		assert.Equal(t, kv.MeaningOf(reason), keys.IneligibleMeans("10.0.0.1", "h1"), reason)
	}
}

// unexportedSentences are the others, as their writers spell them, by the folder below which they stand.
var unexportedSentences = map[string][]string{
	"lease": {
		// The reasons in a lock's record.
		"stopped without releasing it",
		"released: %w",
		"transferred to %s: %w",
		"transfer to %s not confirmed by Consul: %w",
		"taken over by %s: this host did not answer on the wire",
		"its key has no session",
		"kept through an outage of Consul",
	},
	"internal/agent": {
		"check %q has not run yet",
		"the keys in Consul show that the lock has moved on",
	},
	"internal/cli": {"stopped by signal: %s"},
	"internal/report": {
		// The settings in a member's key.
		", but ",
		"an interface",
		// The details by which history merges the journals of all members.
		"its session ended while its host still answered: the process died, hung or lost its Consul agent",
		"this host's previous process ended without releasing it",
		"kept through an outage of Consul",
		"taken over without the lock, because Consul did not answer",
		"consul lock or another program had the lock",
		"its session ended while Consul did not answer",
		"its session ended soon after a request to Consul had failed",
	},
}

func TestUnexportedSentences(t *testing.T) {
	for folder, sentences := range unexportedSentences {
		has := literalsBelow(t, filepath.Join(root, folder))
		for _, sentence := range sentences {
			assert.True(t, has[sentence], "%s no longer has %q, which 0.15.0 reads", folder, sentence)
		}
	}
}

// literalsBelow returns the strings in the source below a folder, without its tests and the file that translates sentences.
func literalsBelow(t *testing.T, folder string) map[string]bool {
	t.Helper()
	found := map[string]bool{}
	require.NoError(t, filepath.WalkDir(folder, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || filepath.Base(path) == "sentences.go" {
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
