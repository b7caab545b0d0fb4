package platform

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestWrongTokenIsNotReady has the tokens at which the check of the Nomad job must stop an update.
func TestWrongTokenIsNotReady(t *testing.T) {
	t.Parallel()
	w := scene.OwnLab(t, lab.ClusterConfig{Token: scene.ManagementToken})
	policy := scene.HostPolicy(t, w.Servers[0])
	for name, rules := range map[string]string{
		"unknown":            "",
		"for other keys":     strings.Replace(policy, `"consul-vip/"`, `"other/"`, 1),
		"keys are read-only": strings.Replace(policy, `"consul-vip/" { policy = "write"`, `"consul-vip/" { policy = "read"`, 1),
	} {
		t.Run(name, func(t *testing.T) {
			s, h, secret := scene.NewAccess(t, w), w.Servers[0], unknownToken
			if rules != "" {
				_, token := s.Grant(rules)
				secret = token.SecretID
			}
			c, file := s.WithTokenFile(secret)
			p := s.StartFrom(h, s.Configure(h, s.HTTP.Listening()+s.HCL(c)))
			s.Await(scene.Mentions(p, "ACL"))
			s.Pass(scene.Calm)
			s.Holds(readiness(s.Scene, h, http.StatusServiceUnavailable))
			_, token := s.Grant(policy)
			scene.ReplaceFile(t, file, token.SecretID)
			s.Await(readiness(s.Scene, h, http.StatusOK))
		})
	}
}

// readiness is met when /readyz of a host's instance has a status.
func readiness(s *scene.Scene, h *lab.Host, status int) scene.Condition {
	return scene.Expect(fmt.Sprint("/readyz to answer ", status), func() error {
		code, body, err := s.HTTP.Try(h, "/readyz")
		if err == nil && code != status {
			err = fmt.Errorf("%d: %s", code, body)
		}
		return err
	})
}
