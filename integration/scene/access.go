package scene

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/internal/cli/policy"
)

// ManagementToken is the token of a lab with ACLs that may do everything.
const ManagementToken = "5ec0de00-0000-4000-8000-000000000001"

// Access is a scene whose processes need tokens.
type Access struct{ *Scene }

// NewAccess prepares a scene with the prefix and service that the shipped
// policies are for.
func NewAccess(t *testing.T, w *lab.Lab) *Access {
	t.Helper()
	s := &Access{NewIn(t, w)}
	s.Name = "consul-vip"
	s.Retry("deleting what the last test left", func() error {
		_, err := s.ConsulServer.API.KV().DeleteTree("consul-vip/", nil)
		return err
	})
	return s
}

// Grant makes a policy and a token with just that, and returns both as soon as
// every server knows them.
func (s *Access) Grant(rules string) (*api.ACLPolicy, *api.ACLToken) {
	s.T.Helper()
	acl := s.ConsulServer.API.ACL()
	var policy *api.ACLPolicy
	s.Retry("creating a policy", func() (err error) {
		name := strings.NewReplacer("/", "-", "_", "-").Replace(fmt.Sprintf("%s-%d", s.T.Name(), time.Now().UnixNano()))
		policy, _, err = acl.PolicyCreate(&api.ACLPolicy{Name: name, Rules: rules}, nil)
		return err
	})
	var token *api.ACLToken
	s.Retry("creating a token", func() (err error) {
		token, _, err = acl.TokenCreate(&api.ACLToken{Policies: []*api.ACLLink{{ID: policy.ID}}}, nil)
		return err
	})
	for _, server := range s.Cluster.Servers {
		s.Retry("reading the new token on "+server.Host.Name, func() error {
			_, _, err := server.API.ACL().TokenReadSelf(&api.QueryOptions{Token: token.SecretID, AllowStale: true})
			return err
		})
	}
	return policy, token
}

// WithToken is the configuration of an instance that has this token.
func WithToken(token string) Config {
	return Config{Env: []string{"CONSUL_HTTP_TOKEN=" + token}}
}

// WithTokenFile writes a token where the configuration has it.
func (s *Access) WithTokenFile(token string) (c Config, path string) {
	s.T.Helper()
	path = filepath.Join(s.T.TempDir(), "token")
	ReplaceFile(s.T.T, path, token)
	return Config{Consul: fmt.Sprintf("  token_file = %q", path)}, path
}

// HostPolicy returns the policy of a host's agent that has the default settings, and neither checks nor pools.
func HostPolicy(t *testing.T, h *lab.Host) string {
	t.Helper()
	cfg, err := config.Texts{"vip.hcl": []byte(`vip "10.77.0.100" {}`)}.Load(nil, "vip.hcl")
	require.NoError(t, err)
	return policy.Text(cfg, h.Name)
}
