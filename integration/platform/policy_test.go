package platform

import (
	"encoding/json"
	"fmt"
	"regexp"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/lease/consul"
)

// TestPrintedPolicy gives two agents tokens with exactly what consul-vip policy prints. Their configuration has its own prefix
// and service, a service check and a pool.
func TestPrintedPolicy(t *testing.T) {
	t.Parallel()
	cluster := lab.Clients.Cluster()
	cluster.Token, cluster.Gateway = scene.ManagementToken, true
	pooled := scene.IPv4.Next()
	s := &scene.Access{Scene: scene.NewIn(t, scene.OwnLab(t, cluster))}
	hosts := s.Servers[:2]
	config := s.HCL(scene.Config{VIP: `require = ["web"]`}) + fmt.Sprintf(`
		check "web" { service = "%[1]s-web" }
		pool "teams" {
			addresses = ["%[2]s"]
			services  = ["%[1]s-team-*"]
		}`, s.Name, pooled)

	tokens := map[*lab.Host]string{}
	for _, h := range hosts {
		file := s.Configure(h, config)
		_, token := s.Grant(printPolicy(s, h.Name, file))
		tokens[h] = "-token=" + token.SecretID
		s.Services.Register(h, "web", api.HealthPassing)
		s.Services.Register(h, "team-a", api.HealthPassing, scene.AddressTag(pooled))
		s.StartFrom(h, file, "CONSUL_HTTP_TOKEN="+token.SecretID)
		s.Await(s.OwnedBy(hosts[0]))
		s.Await(s.Store.MemberWith(h, s.VIP, 100))
		s.Await(s.Store.MemberWith(h, pooled, 100))
	}
	s.Await(shownWith(s, tokens[hosts[1]], "status", pooled.String()+` +held +h1`))

	for _, h := range hosts {
		withoutACLs := s.CLI.Doctor(h, "-token="+scene.ManagementToken)
		all := s.CLI.Doctor(h, tokens[h])
		s.CLI.Found(all, "acl", "ok")
		s.Empty(scene.WithStatus(all, "problem"))
		s.Empty(scene.WithStatus(all, "warning"))
		s.Equal(scene.WithStatus(withoutACLs, "skipped"), scene.WithStatus(all, "skipped"), "the checks that doctor leaves out")
	}

	for _, service := range []string{"web", "team-a"} {
		s.NoError(s.Cluster.Of(hosts[0]).API.Agent().UpdateTTL(s.Name+"-"+service, "", api.HealthCritical))
	}
	s.Await(s.OwnedBy(hosts[1]))
	s.Await(shownWith(s, tokens[hosts[1]], "status", pooled.String()+` +held +h2`))
	s.Await(shownWith(s, tokens[hosts[1]], "history", ` h1 +h2 `))
	for _, p := range s.Instances {
		s.Zero(scene.Mentioned(p, "ACL"), "log lines about the token")
	}

	for _, node := range []string{`a"b\c`, "${a", `${a"\}`, "$${a} %{b}", "ü\n"} {
		_, token := s.Grant(printPolicy(s, node, "-vip="+s.VIP.String()))
		s.Equal([]struct{ Allow bool }{{true}, {false}}, mayWriteSessions(s, token, node, "h1"), "the sessions of %q and of another node", node)
	}
}

// mayWriteSessions asks Consul on which of some nodes a token may write sessions.
func mayWriteSessions(s *scene.Access, token *api.ACLToken, nodes ...string) (answers []struct{ Allow bool }) {
	s.T.Helper()
	var asked []consul.Permission
	for _, node := range nodes {
		asked = append(asked, consul.Permission{Resource: "session", Access: "write", Segment: node})
	}
	body, err := json.Marshal(asked)
	s.NoError(err)
	h := s.ConsulServer.Host
	out, err := h.Run(s.T.Context(), lab.Command{Args: []string{
		"curl", "-sS", "--data-binary", string(body), "-H", "X-Consul-Token: " + token.SecretID, h.ConsulHTTP() + "/v1/internal/acl/authorize",
	}})
	s.NoError(err)
	s.NoError(json.Unmarshal(out, &answers), "%s", out)
	return answers
}

// printPolicy runs the command on a machine without Consul.
func printPolicy(s *scene.Access, node, config string) string {
	s.T.Helper()
	out, err := s.Client.Run(s.T.Context(), lab.Command{Args: []string{s.ConsulVIP, "policy", "-node=" + node, config}})
	s.NoError(err)
	return string(out)
}

// shownWith is met when the output of a command with a token matches an expression.
func shownWith(s *scene.Access, token, command, want string) scene.Condition {
	return scene.Expect(fmt.Sprintf("%s to print %q", command, want), func() error {
		if got := s.CLI.Run(s.Servers[0], command, token); !regexp.MustCompile(want).MatchString(got.Stdout) {
			return fmt.Errorf("%+v", got)
		}
		return nil
	})
}
