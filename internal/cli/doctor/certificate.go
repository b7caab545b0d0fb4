package doctor

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/lease/consul"
)

// credentialsDirectory is where systemd puts the copies of a unit's credentials.
const credentialsDirectory = "/run/credentials/"

// certificate examines the running agent's client certificate, or else doctor's own. An agent goes on over its open connections
// after the expiry, so nothing else shows it.
func certificate(f *Facts) []Finding {
	c := cmp.Or(f.agentsCertificate(), f.Certificate)
	if c == nil {
		return nil
	}
	end := c.NotAfter.UTC().Format(time.RFC3339)
	switch {
	case f.expired(c):
		return []Finding{{
			Status: Problem, Found: "the client certificate for Consul expired at " + end,
			Cost: "Consul refuses each new connection, so the agent loses Consul at the next restart of either", Fix: renew(c),
		}}
	case f.Now.After(c.Due()):
		return []Finding{{
			Status: Warning, Found: "the client certificate for Consul expires at " + end,
			Cost: "after that, Consul refuses each new connection of the agent", Fix: renew(c),
		}}
	}
	return ok("the client certificate for Consul is valid until %s", end)
}

// renew says how to put a new certificate in the place of c.
func renew(c *consul.Certificate) string {
	if strings.HasPrefix(c.File, credentialsDirectory) {
		return "replace the certificate and the key that LoadCredential= names, and then restart the agent, which has only copies"
	}
	return fmt.Sprintf("replace %s and its key; the agent needs no restart", c.File)
}

// agentsCertificate returns the client certificate of the running agent, or nil.
func (f *Facts) agentsCertificate() *consul.Certificate {
	if f.Agent == nil {
		return nil
	}
	return f.Agent.Certificate
}

// expired reports whether there is a certificate, and its time is up.
func (f *Facts) expired(c *consul.Certificate) bool { return c != nil && f.Now.After(c.NotAfter) }
