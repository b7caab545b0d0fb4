package platform

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const unknownToken = "5ec0de00-0000-4000-8000-00000000dead"

// TestAccess is about a Consul that denies everything by default and speaks HTTPS
// with those only that show a certificate.
func TestAccess(t *testing.T) {
	t.Parallel()
	certs, err := lab.NewCertificates(t.TempDir())
	require.NoError(t, err)
	w := scene.OwnLab(t, lab.ClusterConfig{RaftMultiplier: 1, Token: scene.ManagementToken, TLS: certs})
	run := func(name string, test func(t *testing.T, s *scene.Access)) {
		t.Run(name, func(t *testing.T) { test(t, scene.NewAccess(t, w)) })
	}
	run("shipped policies", testShippedPolicies)
	t.Run("without history", func(t *testing.T) { testWithoutHistory(t, w) })
	t.Run("missing rules", func(t *testing.T) { testMissingRules(t, w) })
	run("rule withdrawn", testRuleWithdrawn)
	run("rule for a check", testRuleForACheck)
	run("binding rule", testBindingRule)
	run("no token", testNoToken)
	run("unknown token", testUnknownToken)
	run("token replaced", testTokenReplaced)
	run("client certificate", func(t *testing.T, s *scene.Access) { testClientCertificate(t, s, certs) })
	run("misspelt TLS variables", func(t *testing.T, s *scene.Access) { testTLSVariables(t, s, certs) })
}

// change gives a policy other rules.
func change(s *scene.Access, policy *api.ACLPolicy, rules string) {
	s.T.Helper()
	policy.Rules = rules
	s.Retry("changing a policy", func() error {
		_, _, err := s.ConsulServer.API.ACL().PolicyUpdate(policy, nil)
		return err
	})
}

// missingRule begins a log line about a rule that the token lacks.
const missingRule = "missing ACL permission: "

// rules returns the rules that a process has named as missing, in order.
func rules(p *lab.Process) []string {
	var named []string
	for _, e := range p.Entries() {
		if rule, ok := strings.CutPrefix(e.Message(), missingRule); ok {
			named = append(named, rule)
		}
	}
	return named
}

// testShippedPolicies has everything done with the shipped policies and nothing more.
func testShippedPolicies(t *testing.T, s *scene.Access) {
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	policy := scene.HostPolicy(t, h1)
	_, first := s.Grant(policy)
	_, second := s.Grant(scene.HostPolicy(t, h2))
	s.Start(h1, scene.WithToken(first.SecretID))
	s.Await(s.OwnedBy(h1))
	s.StartStandby(h2, scene.WithToken(second.SecretID))

	_, err := s.ConsulServer.API.Session().Destroy(s.Store.Session(), &api.WriteOptions{Token: second.SecretID})
	s.ErrorContains(err, "Permission denied", "ending another host's session")
	s.CLI.Found(s.CLI.Doctor(h1, "-token="+first.SecretID), "acl", "ok")

	_, reader := s.Grant(scene.Example(t, "status-policy.hcl"))
	statusWith(s, h3, reader)
	_, err = h3.Run(t.Context(), lab.Command{Args: []string{s.ConsulVIP, "move", s.VIP.String(), "-token=" + reader.SecretID}})
	s.ErrorContains(err, `{ policy = "write" }`, "with a token for read access")
	_, err = h3.Run(t.Context(), lab.Command{Args: []string{s.ConsulVIP, "status"}})
	s.ErrorContains(err, `key_prefix "consul-vip/" { policy = "read" }`, "without a token")
	_, operator := s.Grant(policy)
	operate(s, operator, h1, h2)

	// A takeover and a stop.
	owner := s.Owner()
	s.NoError(s.InstanceOn(owner).Kill())
	s.Stop(s.InstanceOn(s.TakenOver(owner)))
	_, r := s.Store.LockOf(s.VIP)
	s.Equal("released", r.State)
	for _, p := range s.Instances {
		s.Empty(rules(p))
		s.Zero(scene.Mentioned(p, "ACL token"), "log lines about the token")
	}
}

// testNoToken requires that the log asks for a token, and not for rules of a policy that the agent does not have.
func testNoToken(_ *testing.T, s *scene.Access) {
	emptyFile, _ := s.WithTokenFile("")
	for i, c := range []scene.Config{{}, emptyFile} {
		p := s.Start(s.Servers[i], c)
		s.Await(scene.Mentions(p, "the agent has no ACL token"))
		s.Stop(p)
		s.Empty(rules(p))
	}
}

// statusWith requires that "consul-vip status" shows the owner to this token.
func statusWith(s *scene.Access, h *lab.Host, token *api.ACLToken) {
	s.T.Helper()
	var rows []struct{ VIP, State, Node string }
	s.Retry("status with a token", func() error {
		out, err := h.Run(s.T.Context(), lab.Command{Args: []string{s.ConsulVIP, "status", "-json", "-token=" + token.SecretID}})
		if err != nil {
			return err
		}
		return json.Unmarshal(out, &rows)
	})
	s.Contains(rows, struct{ VIP, State, Node string }{s.VIP.String(), "held", s.Owner().Name})
}

// operate moves the address from h1 to h2 and back in every way there is.
func operate(s *scene.Access, token *api.ACLToken, h1, h2 *lab.Host) {
	s.T.Helper()
	vip := s.VIP.String()
	for _, step := range []struct {
		args  []string
		owner *lab.Host
	}{
		{[]string{"drain", "-node=" + h1.Name}, h2},
		{[]string{"undrain", "-node=" + h1.Name}, h2},
		{[]string{"move", vip, "-to=" + h1.Name}, h1},
		{[]string{"move", vip, "-to=" + h2.Name}, h2},
		{[]string{"move", vip, "-pin", "-to=" + h1.Name}, h1},
		{[]string{"unpin", vip}, h1},
		{[]string{"release", vip}, h2},
	} {
		_, err := h1.Run(s.T.Context(), lab.Command{Args: append([]string{s.ConsulVIP}, append(step.args, "-token="+token.SecretID)...)})
		s.NoError(err)
		s.Await(s.OwnedBy(step.owner))
	}
	kv, pin, options := s.ConsulServer.API.KV(), s.Name+"/"+scene.PinKey(s.VIP), &api.WriteOptions{Token: token.SecretID}
	s.Retry("pinning to nobody with the token", func() error {
		_, err := kv.Put(&api.KVPair{Key: pin, Value: []byte("-")}, options)
		return err
	})
	s.Await(s.Addresses.Unbound())
	runLocked(s, h1, token)
	s.Retry("unpinning with the token", func() error {
		_, err := kv.Delete(pin, options)
		return err
	})
	s.Owner()
}

// runLocked runs a command under "consul lock" on a host.
func runLocked(s *scene.Access, h *lab.Host, token *api.ACLToken) {
	s.T.Helper()
	out, err := h.Run(s.T.Context(), lab.Command{
		Args: []string{s.Consul, "lock", "consul-vip/" + s.VIP.String(), "echo", "locked"},
		Env:  []string{"CONSUL_HTTP_TOKEN=" + token.SecretID},
	})
	s.NoError(err)
	s.Contains(string(out), "locked", "output of the command under consul lock")
}

// rule finds the rules of a policy.
var rule = regexp.MustCompile(`(?ms)^(\w+) ("[^"]*") \{\s*policy = ("\w+")\s*\}`)

// testMissingRules takes each rule of the shipped policy away, from one instance
// each, with a prefix and a service of its own. The instance names the rule, and
// just it, and comes up when it is there.
func testMissingRules(t *testing.T, w *lab.Lab) {
	type deprived struct {
		*scene.Access
		policy  *api.ACLPolicy
		missing string
		process *lab.Process
	}
	shipped := scene.HostPolicy(t, w.Servers[0])
	var all []deprived
	for i := range rule.FindAllString(shipped, -1) {
		s := &scene.Access{Scene: scene.NewIn(t, w)}
		whole := strings.ReplaceAll(shipped, "consul-vip", s.Name)
		r := rule.FindAllStringSubmatch(whole, -1)[i]
		if strings.Contains(r[2], ".history/") || r[1] == "node" { // see testWithoutHistory and TestPoolFollowsMaintenance
			continue
		}
		policy, token := s.Grant(strings.Replace(whole, r[0], "", 1))
		missing := fmt.Sprintf("%s %s { policy = %s }", r[1], r[2], r[3])
		all = append(all, deprived{s, policy, missing, s.Start(s.Servers[0], scene.WithToken(token.SecretID))})
	}
	require.Len(t, all, 5)
	for _, d := range all {
		d.Await(scene.Mentions(d.process, missingRule))
	}
	all[0].Pass(scene.Calm) // some more tries
	for _, d := range all {
		d.Equal([]string{d.missing}, rules(d.process), "rules named, once each")
		d.Running(d.process)
		if !strings.HasPrefix(d.missing, "session_prefix") { // a host alone reads no other's session
			d.Holds(d.Addresses.Unbound())
		}
		change(d.Access, d.policy, d.policy.Rules+d.missing)
	}
	for _, d := range all {
		d.Await(d.OwnedBy(d.Servers[0]))
		d.Await(scene.Mentions(d.process, "all required permissions"))
	}
}

// testWithoutHistory gives an instance the policy of a release that had no history. It serves, and it, doctor and
// the command name the rule.
func testWithoutHistory(t *testing.T, w *lab.Lab) {
	s := &scene.Access{Scene: scene.NewIn(t, w)}
	h1, missing := s.Servers[0], fmt.Sprintf(`key_prefix "%s.history/" { policy = "write" }`, s.Name)
	whole := strings.ReplaceAll(scene.HostPolicy(t, h1), "consul-vip", s.Name)
	_, token := s.Grant(strings.Replace(whole, s.Name+".history/", "other/", 1))
	file := s.Configure(h1, s.HCL(scene.Config{}))
	p := s.StartFrom(h1, file, "CONSUL_HTTP_TOKEN="+token.SecretID)
	s.Await(s.OwnedBy(h1))
	s.Await(scene.Mentions(p, "keeps no history"))
	s.Contains(s.CLI.Fail(h1, "history", "-token="+token.SecretID).Stderr, strings.Replace(missing, "write", "read", 1))
	out, _ := s.CLI.RunPastStalls(h1, lab.Command{Args: []string{s.ConsulVIP, "doctor", "-config=" + file, "-token=" + token.SecretID}})
	s.Regexp(`warning +acl .*\n.*\n +fix: `+regexp.QuoteMeta(missing), string(out))
	s.Stop(p)
	s.Equal([]string{missing + ", so this node keeps no history"}, rules(p))
}

// testRuleWithdrawn takes an owner the rule for its keys and gives it back. The
// address stays: its lock was not deleted, only hidden.
func testRuleWithdrawn(t *testing.T, s *scene.Access) {
	h1, whole := s.Servers[0], scene.HostPolicy(t, s.Servers[0])
	keys := rule.FindStringSubmatch(whole)
	s.Equal("key_prefix", keys[1])
	policy, token := s.Grant(whole)
	p := s.StartOn(scene.WithToken(token.SecretID), h1)[0]
	ownership := s.Ownership(p)

	change(s, policy, strings.Replace(whole, keys[0], "", 1))
	s.Await(scene.Mentions(p, missingRule))
	s.Equal([]string{`key_prefix "consul-vip/" { policy = "write" }`}, rules(p))
	s.Store.Put(scene.DrainKey("h3"), "") // something for the watch to see
	s.Pass(scene.Calm)
	change(s, policy, whole)
	s.Await(scene.Mentions(p, "all required permissions"))
	s.Await(scene.Mentions(p, "watching the locks works again"))
	ownership.Unbroken()
	s.Traffic.Seen(h1)
}

// testRuleForACheck has an address require the health of a service that the token may not
// read. The instance names the rule, takes nothing, and
// serves when the rule is there. It names the rule again when that is withdrawn.
func testRuleForACheck(t *testing.T, s *scene.Access) {
	h1, shipped := s.Servers[0], scene.HostPolicy(t, s.Servers[0])
	agent := s.Cluster.Of(h1).API.Agent()
	s.NoError(agent.ServiceRegister(&api.AgentServiceRegistration{Name: "traefik"}))
	t.Cleanup(func() { s.NoError(agent.ServiceDeregister("traefik")) })
	policy, token := s.Grant(shipped)
	c := scene.WithToken(token.SecretID)
	p := s.StartFrom(h1, s.Configure(h1, s.HCL(scene.Config{VIP: `require = ["traefik"]`})+`check "traefik" { service = "traefik" }`), c.Env...)
	s.Await(scene.Mentions(p, missingRule))
	const needed = `service "traefik" { policy = "read" }`
	s.Pass(scene.Calm)
	s.Equal([]string{needed}, rules(p), "rules named, once each")
	s.Holds(s.Addresses.Unbound())
	change(s, policy, shipped+needed)
	s.Await(s.OwnedBy(h1))
	s.Await(scene.Mentions(p, "all required permissions"))

	change(s, policy, shipped)
	s.AwaitWithin(2*scene.Soon, scene.Expect("the rule to be named again", func() error {
		if named := rules(p); len(named) != 2 || named[1] != needed {
			return fmt.Errorf("rules named: %q", named)
		}
		return nil
	}))
	s.Owns(h1)
}

// testUnknownToken starts with a token that Consul does not know.
func testUnknownToken(t *testing.T, s *scene.Access) {
	h1 := s.Servers[0]
	c, path := s.WithTokenFile(unknownToken)
	p := s.Start(h1, c)
	s.Await(scene.Mentions(p, "the ACL token is not known to Consul"))
	s.Running(p)
	_, token := s.Grant(scene.HostPolicy(t, h1))
	scene.ReplaceFile(t, path, token.SecretID)
	s.Await(s.OwnedBy(h1))
	s.Empty(rules(p))
	s.NotContains(p.String(), unknownToken)
}

// testTokenReplaced replaces an owner's token and deletes the old one, as a program
// that rotates tokens does. The address does not notice, and Consul still notices
// by the check when the owner is killed. The hosts share the token.
func testTokenReplaced(t *testing.T, s *scene.Access) {
	h1, h2 := s.Servers[0], s.Servers[1]
	policy := scene.Example(t, "acl-policy.hcl")
	_, old := s.Grant(policy)
	c, path := s.WithTokenFile(old.SecretID)
	procs := s.StartOn(c, h1, h2)
	ownership := s.Ownership(procs[0])

	_, token := s.Grant(policy)
	scene.ReplaceFile(t, path, token.SecretID)
	for _, p := range procs {
		s.Await(scene.Mentions(p, "the ACL token has changed"))
	}
	s.Pass(scene.Slack) // the service is registered anew at the next beat of its check
	s.Retry("deleting the old token", func() error {
		_, err := s.ConsulServer.API.ACL().TokenDelete(old.AccessorID, nil)
		return err
	})
	s.NoError(os.Remove(path))
	s.Pass(scene.HoldTime)
	ownership.Unbroken()
	s.Traffic.Seen(h1)

	session := s.Store.Session()
	s.NoError(procs[0].Kill())
	killed := time.Now()
	s.AwaitWithin(scene.CheckTTL+2*scene.Slack, s.Store.SessionGone(session)) // long before its TTL
	t.Logf("the session ended %v after the kill", time.Since(killed))
	s.AwaitWithin(2*scene.Soon, s.OwnedBy(h2))
}

// testClientCertificate asks Consul by mutual TLS, with and without a certificate.
func testClientCertificate(t *testing.T, s *scene.Access, certs *lab.Certificates) {
	const complaint = "requires a client certificate"
	h1, h2 := s.Servers[0], s.Servers[1]
	_, token := s.Grant(scene.HostPolicy(t, h1))
	c := scene.WithToken(token.SecretID)
	c.Consul = fmt.Sprintf("  address = \"https://127.0.0.1:%d\"", lab.ConsulTLSPort)
	c.Env = append(c.Env, "CONSUL_CACERT="+certs.CA)
	without := s.Start(h2, c)
	c.Env = append(c.Env, "CONSUL_CLIENT_CERT="+certs.Client.Cert, "CONSUL_CLIENT_KEY="+certs.Client.Key)
	s.Start(h1, c)
	s.Await(s.OwnedBy(h1))

	s.Await(scene.Mentions(without, complaint))
	s.Pass(scene.Calm) // some more tries
	s.Equal(1, scene.Mentioned(without, complaint), "complaints about the certificate")
	s.Running(without)

	out, err := h2.Run(t.Context(), lab.Command{Args: []string{
		s.ConsulVIP, "status", "-json", "-token=" + token.SecretID, fmt.Sprintf("-http-addr=https://127.0.0.1:%d", lab.ConsulTLSPort),
		"-ca-file=" + certs.CA, "-client-cert=" + certs.Client.Cert, "-client-key=" + certs.Client.Key,
	}})
	s.NoError(err)
	s.Contains(string(out), h1.Name)
}

// testTLSVariables turns on TLS by variables as an environment file from Windows has them, and by one that is no boolean.
func testTLSVariables(t *testing.T, s *scene.Access, certs *lab.Certificates) {
	history := func(env ...string) error {
		_, err := s.Servers[0].Run(t.Context(), lab.Command{
			Args: []string{
				s.ConsulVIP, "history", "-token=" + scene.ManagementToken, fmt.Sprintf("-http-addr=127.0.0.1:%d", lab.ConsulTLSPort),
				"-client-cert=" + certs.Client.Cert, "-client-key=" + certs.Client.Key,
			},
			Env: env,
		})
		return err
	}
	const ssl, verify = "CONSUL_HTTP_SSL=\"true\"\r", "CONSUL_HTTP_SSL_VERIFY=\"true\"\r"
	s.NoError(history(ssl, verify, "CONSUL_CACERT="+certs.CA))
	err := history(ssl, verify)
	s.ErrorContains(err, "unknown authority")
	s.NotContains(err.Error(), "could not parse", "a warning of Consul's client")
	s.ErrorContains(history("CONSUL_HTTP_SSL=yes"), `CONSUL_HTTP_SSL is "yes", but can only be true or false`)
	s.ErrorContains(history(ssl, "CONSUL_HTTP_SSL_VERIFY=yes"), `CONSUL_HTTP_SSL_VERIFY is "yes", but can only be true or false`)
}
