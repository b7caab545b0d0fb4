package platform

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// finds is met when doctor has a finding whose check, status and text match a pattern.
func finds(pattern string, doctor func() []scene.Finding) scene.Condition {
	return scene.Expect("doctor to find "+pattern, func() error {
		all := doctor()
		for _, f := range all {
			if regexp.MustCompile(pattern).MatchString(f.Check + " " + f.Status + " " + f.Found) {
				return nil
			}
		}
		return fmt.Errorf("%v", all)
	})
}

// TestDoctorAsksSystemd has an agent that keeps exiting because of a variable that doctor lacks.
func TestDoctorAsksSystemd(t *testing.T) {
	t.Parallel()
	scene.NeedsSystemd(t)
	s := scene.NewIn(t, scene.OwnLab(t, lab.ClusterConfig{Gateway: true}))
	b := s.BootShipped(s.Servers[0], s.HCL(scene.Config{}))
	examine := func() []scene.Finding { return doctor(b) }
	s.Await(finds("agent ok the running agent is the member", examine))
	b.Does("systemctl", "stop", scene.Unit)
	s.Holds(finds("agent ok no agent", examine))

	dropIn(b, "Environment=CONSUL_VIP_VIP_INTERFACE=eno9")
	b.Does("systemctl", "start", "--no-block", scene.Unit)
	s.Await(finds("agent problem .* systemd.*eno9", examine))
}

// TestDoctorBesideTheJob has a client that gives allocations the floating address. It runs two jobs whose agents cannot
// start, and a good one. All have the line ends of Windows.
func TestDoctorBesideTheJob(t *testing.T) {
	t.Parallel()
	s := ownJob(t, lab.ClusterConfig{})
	h, prefix := s.Servers[1], "CONSUL_VIP_CONSUL_PREFIX="+s.Name
	config := s.written("vip.hcl", fmt.Sprintf("vip %q {}\r\n", s.VIP))
	run := func(options ...string) {
		printed := s.printJob(s.ConsulVIP, append(options, "-env="+prefix, "-constraint=node.unique.name="+h.Name, config)...)
		s.operate("job", "run", "-detach", s.written("printed.nomad.hcl", strings.ReplaceAll(printed, "\n", "\r\n")))
	}
	examine := func() []scene.Finding {
		return s.CLI.Findings(h, lab.Command{Args: []string{s.ConsulVIP, "doctor", "-json"}, Env: []string{prefix}})
	}
	binary := "-binary=" + s.ConsulVIP

	owner, own := s.StartOn(scene.Config{VIP: `interface = "eth0"`}, h)[0], netip.PrefixFrom(h.Addr, lab.Subnet.Bits())
	s.Holds(finds("nomad ok Nomad gives", examine))
	s.NoError(h.RemoveAddress("eth0", own))
	s.NoError(h.AddAddress("eth0", own))
	s.Await(finds("nomad problem .* before the host's own address", examine))
	s.NoError(s.nomad.Restart(h))
	s.AwaitWithin(2*scene.Soon, finds("nomad problem Nomad started or was reloaded while", examine))
	s.Stop(owner)

	run("-binary=/no/binary")
	s.Await(finds("agent problem .* Nomad.*/no/binary", examine))
	s.operate("job", "stop", "-detach", job)
	s.Await(finds("agent ok no agent", examine))
	run(binary, "-env=CONSUL_HTTP_TOKEN_FILE=/no/token")
	s.Await(finds("agent problem .* Nomad.*/no/token", examine))

	began := time.Now()
	run(binary)
	s.AwaitWithin(2*scene.Soon, s.tasks().logs(h, began, "configuration warning"))
	s.Await(s.OwnedBy(h))
	s.Await(finds("agent ok the running agent", examine))
	s.Await(finds("configuration warning .*Listener at a floating address", examine))
}
