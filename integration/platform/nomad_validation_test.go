package platform

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestNomadRefusesTypingErrors has Nomad apply the validations, which are the same in all jobs.
func TestNomadRefusesTypingErrors(t *testing.T) {
	t.Parallel()
	scene.HasNomad(t)
	job := scene.ReadFile(t, jobFiles(t), rawExecJob)
	for name, mistakes := range map[string][]any{
		"vips": secondEntries("10.77.0.100",
			"10.77.0.1O1", "10.77.0.301", "10.77.101", "10.77.0.010", "10.77.0.101,10.77.0.102", "", "10.77.0.101/33", "10.77.0.101/2",
			"10.77.0.101/255.255.225.0", "10.77.0.0/24", "0.77.0.101", "127.0.0.2", "fd77:::1", "fe80::1%eth0", "10.77.0.100/24"),
		"pool": secondEntries("10.77.0.100",
			"10.77.0.110-150", "10.77.0.110-10.77.0.15", "10.77.0.110..10.77.0.150", "10.77.0.1-10.77.0.2-10.77.0.3",
			"10.77.0.110/24", "10.77.0.0/33", "fd77::101/120", ""),
		"on_outage": {"fail-over", "Keep", ""},
		"log_level": {"warning"},
	} {
		for _, mistake := range mistakes {
			_, err := tryJob(t, job, values{name: mistake})
			assert.ErrorContains(t, err, "checked by the validation rule", "%s = %q", name, mistake)
		}
		_, err := tryJob(t, renderPack(t, values{"image": "consul-vip:1", "nomad_before_1_8": lacksDisconnect(t), name: mistakes[0]}), nil)
		assert.ErrorContains(t, err, "of "+name+" must be", "the pack with %s = %q", name, mistakes[0])
	}
}

// TestNomadRefusesAnAddressTwice has one in vips and in config, which would end every agent.
func TestNomadRefusesAnAddressTwice(t *testing.T) {
	t.Parallel()
	scene.HasNomad(t)
	job := scene.ReadFile(t, jobFiles(t), rawExecJob)
	vips := []string{"10.77.0.100", "fd77::a/64"}
	for config, address := range map[string]string{
		`check "web" { http = "http://h/#" }` + "\r\n" + `vip  "10.77.0.100/24" {}`: "10.77.0.100",
		`{"vip": {"FD77:0::A": {}}}`: "fd77::a",
	} {
		_, err := tryJob(t, job, values{"vips": vips, "config": config})
		assert.ErrorContains(t, err, address+" stands twice in vips and config")
	}
	parseJob(t, job, values{"vips": vips, "config": `
		# vip "10.77.0.100" {}
		/* vip "fd77::a" {} */
		vip "10.77.0.10" {} // vip "10.77.0.100" {}
		vip "fd77::b" {}
		hook "consul-vip" { vips = ["10.77.0.100"] }`})
}

func secondEntries(first string, seconds ...string) (lists []any) {
	for _, second := range seconds {
		lists = append(lists, []string{first, second})
	}
	return lists
}

// TestNomadTakesWhatTheAgentTakes has every notation of the agent, and templates, which only a client can judge.
func TestNomadTakesWhatTheAgentTakes(t *testing.T) {
	t.Parallel()
	scene.HasNomad(t)
	parseJob(t, scene.ReadFile(t, jobFiles(t), rawExecJob), values{
		"vips": []string{
			"10.77.0.100", " 10.77.0.101 ", "10.77.0.102/8", "10.77.0.103/255.255.254.0", "10.77.0.0", "10.77.0.255/16", "10.77.1.0/31",
			"169.254.0.1", "240.0.0.1", "23.0.0.1", "FD77::A", "fd77:0000:0:0:0:0:0:0001/64", "64:ff9b::10.0.0.1/128", `{{ env "meta.vip" }}`,
		},
		"pool": []string{
			"10.77.2.1", "10.77.2.9-10.77.2.10", " 10.77.2.200 - 10.77.3.5 ", "10.77.3.9-10.77.3.9", "10.77.4.0/24", "10.77.5.1/32",
			"fd77::5", "fd77::10-fd77::1f", "FD77:0::100/120", "fd78::/64", "fd79::1/128", "{{ env `meta.pool` }}",
		},
		"on_outage": `${env("ON_OUTAGE", "keep")}`,
		"log_level": `{{ or (env "meta.level") "info" }}`,
	})
}
