package platform

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

// TestConformity runs the table of requests, which the simulated Consul must answer as
// it does, against the real one.
func TestConformity(t *testing.T) {
	t.Run("without ACLs", func(t *testing.T) {
		simconsul.Conformity(t, subject(scene.New(t)))
	})
	t.Run("with ACLs", func(t *testing.T) {
		l := scene.OwnLab(t, lab.ClusterConfig{RaftMultiplier: 1, Token: scene.ManagementToken})
		s := &scene.Access{Scene: scene.NewIn(t, l)}
		whole := subject(s.Scene)
		whole.Grant = func(token simconsul.Token) string {
			_, granted := s.Grant(rulesOf(token))
			return granted.SecretID
		}
		simconsul.Conformity(t, whole)
	})
}

// subject is the scene's first agent.
func subject(s *scene.Scene) simconsul.Subject {
	transport := &http.Transport{DialContext: s.ConsulServer.Host.Dial}
	s.T.Cleanup(transport.CloseIdleConnections)
	return simconsul.Subject{
		Transport: transport,
		Address:   fmt.Sprintf("127.0.0.1:%d", lab.ConsulPort),
		Node:      s.ConsulServer.Host.Name,
		Prefix:    s.Name,
	}
}

// rulesOf is a token's permissions as a policy has them.
func rulesOf(token simconsul.Token) string {
	var rules []string
	add := func(kind, name, policy string) {
		if policy != "" {
			rules = append(rules, fmt.Sprintf("%s %q { policy = %q }", kind, name, policy))
		}
	}
	for _, prefix := range slices.Sorted(maps.Keys(token.Keys)) {
		add("key_prefix", prefix, token.Keys[prefix])
	}
	add("session_prefix", "", token.Sessions)
	add("service_prefix", "", token.Services)
	add("agent_prefix", "", token.Agent)
	return strings.Join(rules, "\n")
}
