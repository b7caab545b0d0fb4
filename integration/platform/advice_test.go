package platform

// What the commands advise under Nomad, carried out.

import (
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestAdviceUnderNomad drains a host in both ways and brings it back. Then it reboots an owner whose unit ends Consul itself.
func TestAdviceUnderNomad(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.ClusterConfig{RaftMultiplier: 5}, installsDropIn)
	s.runsPlainJob()
	s.undrainNamesNomadsDrain(s.systems[0])
	owner := s.ownerIs("leader")
	s.doctorCuresAnEarlierExecStop(owner)
	s.handsOverAtReboot(owner)
}

func (s *site) undrainNamesNomadsDrain(b *scene.System) {
	s.T.Helper()
	s.does(b, "consul-vip drain; nomad node drain -self -enable -yes")
	s.Await(s.prints(b, "consul-vip members", b.Host.Name+` +gone +\S+ +yes`))
	s.NotContains(s.does(b, "consul-vip status"), "no effect")
	said, command, _ := strings.Cut(s.does(b, "consul-vip undrain"), "on that host: ")
	s.Contains(said, "no agent runs there")
	s.does(b, command+"nomad job eval -detach consul-vip") // which Nomad 1.11.2 needs
	s.whole()
}

func (s *site) doctorCuresAnEarlierExecStop(b *scene.System) {
	s.T.Helper()
	const unit = "/usr/lib/systemd/system/consul.service"
	endsConsul := "ExecStop=/bin/kill $MAINPID\nExecStop=/bin/sleep 3\n" // as docker stop does
	write(b, unit, consulUnit+endsConsul)
	s.does(b, "systemctl daemon-reload")
	_, line, _ := strings.Cut(s.CLI.Found(doctor(b), "shutdown", "warning").Fix, "any ExecStop: ")
	write(b, unit, consulUnit+line+"\n"+endsConsul)
	s.does(b, "systemctl daemon-reload")
	s.CLI.Found(doctor(b), "shutdown", "ok")
}
