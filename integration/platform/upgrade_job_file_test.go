package platform

// An operator who runs one of the job files that the last release has shipped, and follows docs/guides/upgrade.md.

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestUpgradeOfAJobFile copies the job file that the last release's deb has installed, and upgrades the agents with that copy.
// Then it changes to deploy. The address stays, and so do the agents' settings.
func TestUpgradeOfAJobFile(t *testing.T) {
	t.Parallel()
	scene.NeedsNomad(t)
	needsDebian(t)
	scene.Tries(t, upgradesAJobFile)
}

func upgradesAJobFile(t *testing.T) {
	const (
		file      = "nomad/consul-vip-raw-exec.nomad.hcl"
		installed = "/usr/share/doc/consul-vip/" + file
	)
	page := openPage(t, "guides/upgrade.md#Job files")
	copies, validate, restart := page.next("cp -r"), page.next("nomad alloc exec"), page.next("nomad job restart")
	variables, config, deploy := page.file("vip.vars.hcl"), page.file("vip.hcl"), page.next("./consul-vip deploy")

	s := bootReleased(t, lab.ClusterConfig{Gateway: true})
	s.Name = "edge" // the guide's prefix
	for _, b := range s.systems {
		write(b, "/etc/nomad.d/consul-vip.hcl", rawExec)
	}
	s.startsNomad("")
	s.nomadIsReady(s.owner)
	write(s.owner, installed, adapted(t, s.owner.Does("cat", installed)))
	write(s.owner, "vip.vars.hcl", variables)
	s.does(s.owner, "nomad job run -var-file=vip.vars.hcl "+installed)
	owner := s.allContend()
	settings := s.settingsOf(owner)
	s.Equal("keep", settings["on_outage"])

	s.does(s.owner, copies)
	alloc := s.does(s.owner, `nomad node status -self | awk '/ consul-vip .* running / { print $1 }'`)
	s.Contains(s.does(s.owner, strings.Replace(validate, "ALLOC", strings.TrimSpace(alloc), 1)), "valid: 1 VIP")
	s.tasks().stays(owner, func() {
		for _, b := range s.systems {
			deb.install(b, "/new")
		}
		s.replacesAll(func() { s.does(s.owner, restart) })
	})
	for _, b := range s.systems {
		s.Await(s.prints(b, "cmp /proc/$(pgrep -x consul-vip)/exe /usr/bin/consul-vip", ""))
	}
	s.does(s.owner, "test ! -e "+installed+"; test -s pack/metadata.hcl")
	s.does(s.owner, "nomad job plan -var-file=vip.vars.hcl "+file) // which fails unless the copy is the running job

	write(s.owner, "vip.hcl", config)
	s.Subset(strings.Fields(deploy), s.refusedFor("./consul-vip deploy vip.hcl"))
	s.tasks().stays(s.allContend(), func() { s.Regexp(allPass, s.does(s.owner, deploy)) })
	s.Equal(settings, s.settingsOf(owner))
	s.Contains(s.does(s.owner, "./consul-vip deploy vip.hcl"), "The job is unchanged.")
}

// settingsOf returns the settings that a host's member key has.
func (s *releasedSite) settingsOf(h *lab.Host) map[string]string {
	s.T.Helper()
	pair := s.Store.Get(scene.MemberKey(h))
	s.NotNil(pair, "the member key of %s", h.Name)
	var member struct{ Settings map[string]string }
	s.NoError(json.Unmarshal(pair.Value, &member))
	return member.Settings
}
