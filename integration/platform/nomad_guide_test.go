package platform

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const nomadGuide = "guides/nomad.md"

// secureNomad denies everything without a token, and speaks HTTPS with those only that show a certificate.
const secureNomad = `
acl {
  enabled = true
}
tls {
  http                = true
  verify_https_client = true
  ca_file             = "/etc/nomad-tls/ca.pem"
  cert_file           = "/etc/nomad-tls/server.pem"
  key_file            = "/etc/nomad-tls/server-key.pem"
}
`

// TestNomadGuide follows the guide in a cluster whose Consul and Nomad have ACLs and TLS. It adds the lines for an older
// Nomad only later, so that both ways to Nomad are used.
func TestNomadGuide(t *testing.T) {
	t.Parallel()
	r := newSecureCluster(t)
	first, tasks := r.systems[0], r.tasks()
	r.runs("echo 'namespace", first)
	config := r.page.file("vip.hcl")
	write(first, "vip.hcl", config)
	r.createsTokens()
	printJob, plan, run := r.page.next("consul-vip job"), r.page.next("nomad job plan"), r.page.next("nomad job run")
	update := func() {
		write(first, "vip.hcl", config)
		r.does(first, printJob)
		planned, _ := r.shell(first, plan) // its exit code is 1 if allocations change
		r.Contains(planned, "All tasks successfully allocated")
		r.does(first, run)
	}

	write(first, "vip.hcl", strings.Replace(config, "require", "requires", 1))
	_, err := r.shell(first, printJob)
	r.ErrorContains(err, "vip.hcl:12:3")
	_, err = r.shell(first, run)
	r.Error(err)
	r.Contains(r.does(first, "nomad job status"), "No running jobs")

	update()
	r.allContend()
	r.sees("nomad alloc exec", `10.77.0.100 +held .* h1:100 h2:100 h3:100`, first)
	r.sees("nomad service info", `(?s)(10\.77\.0\.1\d:\d+.*){3}`, first)
	r.sees("nomad alloc logs", `only Nomad's Task API answers.*NOMAD_CACERT`, first)
	r.Await(r.prints(first, "consul-vip doctor || true", `(?s)ok +checks +this host passes web.*ok +acl`)) // by the job's token and certificates
	restart := r.page.next("nomad job restart")
	tries(r.Scene, "job restart", func() { tasks.stays(r.allContend(), func() { r.does(first, restart) }) })

	if scene.Older(scene.VersionOf(t, lab.Nomad), "1.6.4") {
		printJob = strings.Replace(printJob, "vip.hcl", r.tokenForNomad(first)+"vip.hcl", 1)
		tasks.handsOver(r.allContend(), taskUnasked, func() { r.replacesAll(update) })
	}
	printJob = strings.Replace(printJob, "vip.hcl", "-max-parallel=3 vip.hcl", 1) // which saves half a minute
	tries(r.Scene, "an update", func() {
		second := scene.IPv4.Next()
		config += fmt.Sprintf("vip %q {}\n", second)
		tasks.stays(r.allContend(), func() { r.replacesAll(update) })
		r.Await(r.Store.MemberWith(r.Owner(), second, 100))
	})

	r.does(first, "nomad acl policy delete consul-vip")
	owner := r.allContend()
	_, record := r.Store.LockOf(r.VIP)
	began := tasks.handsOver(owner, taskUnasked, func() { r.does(first, "nomad alloc restart "+record.AllocID) })
	r.Await(tasks.logs(owner, began, cannotAsk, "a policy with read-job"))
}

// tokenForNomad creates the token that an older Nomad needs, and returns the options that give it to the job.
func (r *recipe) tokenForNomad(b *scene.System) string {
	r.T.Helper()
	defer r.follows(nomadGuide + "#A token for Nomad")()
	secret := regexp.MustCompile(`Secret ID += (\S+)`).FindStringSubmatch(r.does(b, r.page.next("nomad acl token create")))
	r.Len(secret, 2, "the token")
	return strings.Replace(r.page.next("-env NOMAD_ADDR"), "SECRET_ID", secret[1], 1)
}

// newSecureCluster starts the cluster that the guide assumes, and does the guide's first step.
func newSecureCluster(t *testing.T) *recipe {
	t.Helper()
	scene.NeedsNomad(t)
	dir := t.TempDir()
	certs, err := lab.NewCertificates(dir)
	require.NoError(t, err)
	r := bootRecipe(t, openPage(t, nomadGuide+"#Set up a cluster"), lab.ClusterConfig{Token: scene.ManagementToken, TLS: certs})
	files, err := os.ReadDir(dir)
	r.NoError(err)
	for _, b := range r.systems {
		for _, file := range files {
			write(b, "/etc/nomad-tls/"+file.Name(), scene.ReadFile(t, dir, file.Name()))
		}
		b.Does("cp", "-r", "/etc/nomad-tls", "/etc/consul-vip-tls")
		r.serveHTTP(b.Host, ":8080", func(http.ResponseWriter, *http.Request) {})
	}
	chmod := r.page.next("chmod 700")
	r.writes("/etc/nomad.d/consul-vip.hcl")
	r.startsNomad(secureNomad)
	for _, b := range r.systems {
		r.does(b, chmod)
	}
	r.env = []string{
		"NOMAD_ADDR=https://127.0.0.1:4646", "NOMAD_CACERT=/etc/nomad-tls/ca.pem",
		"NOMAD_CLIENT_CERT=/etc/nomad-tls/client.pem", "NOMAD_CLIENT_KEY=/etc/nomad-tls/client-key.pem",
	}
	r.logsInToNomad(r.systems[0])
	return r
}

// TestNomadGuideDocker follows the guide's section on Docker.
func TestNomadGuideDocker(t *testing.T) {
	s := newTutorial(t, nomadGuide+"#Docker")
	engine, _ := docker(s.Scene, s.Servers[0])
	archive := releaseFile(t, "*-image.tar")
	s.NoError(os.Symlink(archive, filepath.Join(s.dir, filepath.Base(archive))))
	s.env = append(s.env, "DOCKER_HOST=unix://"+engine.Socket)
	image := regexp.MustCompile(`Loaded image: (\S+)`).FindStringSubmatch(s.next("docker load"))
	s.Len(image, 2, "the name of the image")
	s.next("consul-vip job", "IMAGE", image[1])
	s.Regexp(`10.77.0.100 +held +`+s.ready().Name, s.next("nomad alloc exec"))
	s.Empty(s.commands, "commands of the guide that were not run")
}

// replacesAll waits until an update has started a task on every host.
func (r *recipe) replacesAll(update func()) {
	r.T.Helper()
	began := time.Now()
	update()
	for _, h := range r.Servers {
		r.Await(r.tasks().logs(h, began, taskStarted))
	}
}
