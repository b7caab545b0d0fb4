package integration

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// TestWrongTokenIsNotReady has the tokens at which the check of the Nomad jobs must stop an update.
func TestWrongTokenIsNotReady(t *testing.T) {
	t.Parallel()
	w, policy := ownLab(t, lab.ClusterConfig{Token: managementToken}), example(t, "acl-policy.hcl")
	for name, rules := range map[string]string{
		"unknown":            "",
		"for other keys":     strings.Replace(policy, `"consul-vip/"`, `"other/"`, 1),
		"keys are read-only": strings.Replace(policy, "\"consul-vip/\" {\n  policy = \"write\"", "\"consul-vip/\" {\n  policy = \"read\"", 1),
	} {
		t.Run(name, func(t *testing.T) {
			s, h, secret := newAccessScene(t, w), w.Servers[0], unknownToken
			if rules != "" {
				_, token := s.grant(rules)
				secret = token.SecretID
			}
			c, file := s.withTokenFile(secret)
			p := s.startFrom(h, s.configure(h, s.listening()+s.hcl(c)))
			s.await(mentions(p, "ACL"))
			s.pass(calm)
			s.holds(s.readiness(h, http.StatusServiceUnavailable))
			_, token := s.grant(policy)
			replaceFile(t, file, token.SecretID)
			s.await(s.readiness(h, http.StatusOK))
		})
	}
}

// readiness is met when /readyz of a host's instance has a status.
func (s *scene) readiness(h *lab.Host, status int) condition {
	return condition{fmt.Sprint("/readyz to answer ", status), func() error {
		code, body, err := s.askHTTP(h, "/readyz")
		if err == nil && code != status {
			err = fmt.Errorf("%d: %s", code, body)
		}
		return err
	}}
}
