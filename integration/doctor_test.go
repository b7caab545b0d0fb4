package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// finding is an element of "consul-vip doctor -json".
type finding struct{ Check, Status, Found, Cost, Fix, Where string }

// doctor runs the command on a host with the scene's configuration, and returns its findings.
func (s *scene) doctor(h *lab.Host, args ...string) []finding {
	s.t.Helper()
	return s.findings(h, lab.Command{Args: append([]string{s.ConsulVIP, "doctor", "-json", "-config=" + filepath.Join(h.Dir, s.name+".hcl")}, args...)})
}

// findings runs doctor, and checks that its exit code says whether it has found a problem.
func (s *scene) findings(h *lab.Host, c lab.Command) (all []finding) {
	s.t.Helper()
	out, err := h.Run(s.t.Context(), c)
	s.NoError(json.Unmarshal(out, &all), "%s: %v", out, err)
	if len(withStatus(all, "problem")) == 0 {
		s.NoError(err)
		return all
	}
	var exit *exec.ExitError
	s.ErrorAs(err, &exit)
	s.Equal(1, exit.ExitCode())
	return all
}

func withStatus(all []finding, status string) []finding {
	return slices.DeleteFunc(slices.Clone(all), func(f finding) bool { return f.Status != status })
}

// found returns the first finding of a check, which must have this status.
func (s *scene) found(all []finding, check, status string) finding {
	s.t.Helper()
	i := slices.IndexFunc(all, func(f finding) bool { return f.Check == check })
	s.NotEqual(-1, i, "a finding of %s in %v", check, all)
	s.Equal(status, all[i].Status, "%v", all[i])
	return all[i]
}

// shell runs a fix on a host.
func (s *scene) shell(h *lab.Host, line string) {
	s.t.Helper()
	_, err := h.Run(s.t.Context(), lab.Command{
		Args: []string{"sh", "-ec", `consul_vip() { "$0" "$@"; }; ` + strings.Replace(line, "consul-vip ", "consul_vip ", 1), s.ConsulVIP},
		Env:  []string{"PATH=/usr/sbin:/sbin:" + os.Getenv("PATH")},
	})
	s.NoError(err, line)
}

// TestDoctor has doctor find what is wrong with a host, and applies the fix that it prints.
func TestDoctor(t *testing.T) {
	t.Parallel()
	w := ownLab(t, lab.ClusterConfig{Gateway: true})
	t.Run("healthy", func(t *testing.T) { testDoctorHealthy(newSceneIn(t, w)) })
	t.Run("proxy ARP", func(t *testing.T) { testDoctorProxyARP(newSceneIn(t, w)) })
	t.Run("Nomad", func(t *testing.T) { needsNomad(t); testDoctorNomad(newSceneIn(t, w)) })
	t.Run("bind_addr", func(t *testing.T) { testDoctorBindAddr(newSceneIn(t, w)) })
}

func testDoctorHealthy(s *scene) {
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	s.configure(h1, s.hcl(config{}))
	s.Empty(withStatus(s.doctor(h1), "problem"), "without an agent")
	s.retry("listing the keys", func() error {
		keys, _, err := s.server.API.KV().Keys(s.name+"/", "", &api.QueryOptions{RequireConsistent: true})
		s.Empty(keys, "written by doctor")
		return err
	})

	owner := s.startOn(config{}, h1, h2)[0]
	index := s.index(s.vip)
	all := s.doctor(h1)
	s.Empty(withStatus(all, "problem"), "beside the owner")
	s.Empty(withStatus(all, "skipped"))
	inferred := s.findings(h2, lab.Command{Args: []string{s.ConsulVIP, "doctor", "-json"}, Env: []string{"CONSUL_VIP_CONSUL_PREFIX=" + s.name}})
	s.Contains(s.found(inferred, "interfaces", "ok").Found, s.vip.String())
	s.Equal(index, s.index(s.vip), "the lock")
	s.running(owner)

	s.configure(h3, `node_name = "h1"`+"\n"+s.hcl(config{})+block(addr(10, 77, 0, 99))+block(addr(10, 9, 0, 1)))
	all = s.doctor(h3)
	s.found(all, "node-name", "problem")
	s.Contains(s.found(all, "members", "problem").Found, "10.77.0.99")
	s.Contains(s.found(all, "interfaces", "problem").Found, "10.9.0.1")
	s.configure(h3, s.head(config{})+block(h3.Addr))
	s.Contains(s.found(s.doctor(h3), "addresses", "problem").Found, "is this host's own address")
	s.configure(h3, s.hcl(config{})+block(h1.Addr))
	all = s.doctor(h3)
	s.Contains(s.found(all, "addresses", "problem").Found, "is the member h1's own address")
	s.found(all, "members", "ok")
	s.configure(h3, s.head(config{})+block(s.Gateway.Addr))
	s.Contains(s.found(s.doctor(h3), "addresses", "problem").Found, "is the gateway of eth0")

	foreign := netip.PrefixFrom(addr(10, 77, 0, 98), 32)
	s.NoError(h3.AddAddress("eth0", foreign))
	s.configure(h3, s.head(config{})+block(foreign.Addr()))
	s.Contains(s.found(s.doctor(h3), "interfaces", "problem").Found, "another program has bound")
	s.NoError(h3.RemoveAddress("eth0", foreign))
}

func testDoctorProxyARP(s *scene) {
	h1, h2 := s.Servers[0], s.Servers[1]
	s.startOn(config{}, h1)
	for _, name := range []string{"eth0/forwarding", "eth0/proxy_arp", "all/proxy_arp_pvlan"} {
		s.NoError(h2.SetSysctl("net/ipv4/conf/"+name, "1"))
	}
	s.NoError(h2.SetSysctl("net/ipv4/neigh/eth0/proxy_delay", "0")) // no answer is left in a queue after the fix
	var fixed time.Time
	s.excused = func(d lab.Double) bool { return d.At.Before(fixed) }
	s.await(mentions(s.startStandby(h2, config{}), "may answer ARP for addresses that it does not have"))
	s.await(condition{"the standby to answer too", func() error {
		if len(s.observer.Doubles()) == 0 {
			return errors.New("one answer to each question")
		}
		return nil
	}})

	s.shell(h2, s.found(s.doctor(h2), "proxy-arp", "problem").Fix)
	s.found(s.doctor(h2), "proxy-arp", "ok")
	fixed = time.Now()
	s.pass(calm) // the end of the scene fails at a second answer
}

func testDoctorBindAddr(s *scene) {
	h := s.Servers[0]
	file := filepath.Join(h.Dir, "consul.json")
	text, err := os.ReadFile(file)
	s.NoError(err)
	var settings map[string]any
	s.NoError(json.Unmarshal(text, &settings))
	delete(settings, "bind_addr")
	text, err = json.Marshal(settings)
	s.NoError(err)
	s.NoError(os.WriteFile(file, text, 0o644))
	consul := s.Cluster.Of(h)
	s.NoError(consul.Stop(s.t.Context()))
	s.NoError(consul.Start())
	s.consulReady()

	owner := s.startOn(config{sessionTTL: 2 * time.Minute}, h)[0]
	s.await(mentions(owner, "Consul may not start again"))
	fix := s.found(s.doctor(h), "consul-bind", "problem").Fix
	s.NoError(consul.Stop(s.t.Context()))
	again := []string{s.Consul, "agent", "-config-file=" + file}
	_, err = h.Run(s.t.Context(), lab.Command{Args: again})
	s.ErrorContains(err, "Multiple private IPv4 addresses found")
	s.Contains(s.found(s.doctor(h), "consul", "problem").Fix, "bind_addr")

	fixed, err := h.WriteFile("fix.hcl", []byte(fix+"\nleave_on_terminate = true\n"))
	s.NoError(err)
	s.holds(s.allOn(h, s.vip))
	p := s.launch(h, "consul", lab.Command{Args: append(again, "-config-file="+fixed)})
	s.consulReady()
	all := s.doctor(h)
	s.found(all, "consul-bind", "ok")
	s.found(all, "consul-leave", "problem")

	s.NoError(p.Kill())
	s.launch(h, "consul", lab.Command{Args: append(again, "-advertise", h.Addr.String())})
	s.consulReady()
	s.Contains(s.found(s.doctor(h), "consul-bind", "ok").Found, "advertises")
}

// TestDoctorACL adds the rules that doctor prints to a token, until an agent works with it.
func TestDoctorACL(t *testing.T) {
	t.Parallel()
	s := newAccessScene(t, ownLab(t, lab.ClusterConfig{Token: managementToken, Gateway: true}))
	h := s.Servers[0]
	s.configure(h, s.hcl(config{}))
	s.Contains(s.found(s.doctor(h, "-token=00000000-0000-0000-0000-000000000001"), "acl", "problem").Found, "not known")
	rules := ""
	for _, f := range withStatus(s.doctor(h), "problem") {
		s.Equal("acl", f.Check, "%v", f)
		rules += fmt.Sprintln(f.Fix)
	}
	_, token := s.grant(rules)
	s.Empty(withStatus(s.doctor(h, "-token="+token.SecretID), "problem"))
	s.start(h, withToken(token.SecretID))
	s.await(s.ownedBy(h))
}
