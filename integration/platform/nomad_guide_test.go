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

// nomadACL denies everything without a token.
const nomadACL = "acl {\n  enabled = true\n}\n"

// nomadTLS speaks HTTPS with those only that show a certificate.
const nomadTLS = `
tls {
  http                = true
  verify_https_client = true
  ca_file             = "/etc/nomad-tls/ca.pem"
  cert_file           = "/etc/nomad-tls/server.pem"
  key_file            = "/etc/nomad-tls/server-key.pem"
}
`

// nomadTLSOptions are those that the guide names for the agents' way to a Nomad with TLS.
const nomadTLSOptions = " -env NOMAD_CACERT=/etc/nomad-tls/ca.pem -env NOMAD_CLIENT_CERT=/etc/nomad-tls/client.pem -env NOMAD_CLIENT_KEY=/etc/nomad-tls/client-key.pem"

// consulTLS returns the options of the guide's command for a Consul with TLS.
func consulTLS(t *testing.T) string {
	t.Helper()
	return strings.NewReplacer("consul-vip deploy", "", "vip.hcl", "", "\\\n", "").Replace(codeBlocks(t, nomadGuide+"#TLS")[0].text)
}

// tokenForNomad creates the token that an older Nomad needs, and returns the options that give it to the agents.
func (r *recipe) tokenForNomad(scheme string) string {
	r.T.Helper()
	blocks := codeBlocks(r.T.T, nomadGuide+"#A token for Nomad")
	secret := regexp.MustCompile(`Secret ID += (\S+)`).FindStringSubmatch(r.does(r.systems[0], blocks[0].text))
	return strings.NewReplacer("SECRET", secret[1], "http", scheme).Replace(blocks[1].text)
}

// TestNomadGuide follows the guide in a cluster whose Consul and Nomad have ACLs and TLS. It begins without the token that
// only an older Nomad needs, so that both ways to Nomad are used.
func TestNomadGuide(t *testing.T) {
	t.Parallel()
	r := newSecureCluster(t)
	first, tasks := r.systems[0], r.tasks()
	r.runs("cat >vip.hcl", first)
	r.createsTokens()
	r.runs("echo 'namespace", first)
	r.page.next("$ consul-vip deploy") // the section on TLS has the whole command
	job := asManager + codeBlocks(t, nomadGuide+"#TLS")[0].text
	updates := func(want string) scene.Condition {
		return r.prints(first, "consul-vip doctor || true", want+` +nomad-updates`)
	}

	r.does(first, job)
	r.allContend()
	r.Await(r.prints(first, "nomad alloc exec -job consul-vip consul-vip status -token-file="+tokenFile, `10.77.0.100 +held .* h1:100 h2:100 h3:100`))
	r.Await(r.prints(first, "nomad service info consul-vip", `(?s)(10\.77\.0\.1\d:\d+.*){3}`))
	r.Await(r.prints(first, "nomad alloc logs -stderr -job consul-vip", `only Nomad's Task API answers.*NOMAD_ADDR`))
	r.followsStatus(r.systems[1])
	// doctor goes by the job's token and certificates.
	r.Regexp(`(?s)(ok +checks +this host passes web.*ok +acl.*){3}`, r.administers("set +e\n"+r.page.next("for node")+"true"))
	tries(r.Scene, "job restart", func() {
		tasks.stays(r.allContend(), func() { r.does(first, "nomad job restart -yes -on-error=fail -batch-wait=5s consul-vip") })
	})

	job += " " + r.tokenForNomad("https") + nomadTLSOptions
	update := func() { r.replacesAll(func() { r.does(first, job) }) }
	if scene.Older(scene.VersionOf(t, lab.Nomad), "1.6.4") {
		r.Await(updates("warning"))
		tasks.handsOver(r.allContend(), taskUnasked, update)
	}
	r.Await(updates("ok"))
	tries(r.Scene, "an update", func() {
		second := scene.IPv4.Next()
		r.does(first, fmt.Sprintf(`echo 'vip "%s" {}' >>vip.hcl`, second))
		tasks.stays(r.allContend(), update)
		r.Await(r.Store.MemberWith(r.Owner(), second, 100))
	})

	r.does(first, "nomad acl policy delete consul-vip")
	r.AwaitWithin(3*scene.Soon, updates("warning")) // a client caches a policy for 30 s
	owner := r.allContend()
	_, record := r.Store.LockOf(r.VIP)
	began := tasks.handsOver(owner, taskUnasked, func() { r.does(first, "nomad alloc restart "+record.AllocID) })
	r.Await(tasks.logs(owner, began, cannotAsk, "a policy with read-job"))
}

// TestNomadGuideAsPrinted pastes the guide's blocks as they are, in a cluster with both ACLs. Then it makes the usual mistakes,
// and goes on as one who keeps the job in git.
func TestNomadGuideAsPrinted(t *testing.T) {
	t.Parallel()
	r := bootForGuide(t, lab.ClusterConfig{})
	r.preparesClients(nomadACL)
	first := r.systems[0]
	r.logsInToNomad(first)
	r.runs("cat >vip.hcl", first)
	r.createsTokens()
	r.runs("echo 'namespace", first)
	deploy := r.page.transcript("consul-vip deploy")[0]
	r.NoError(compareOutput(deploy.shown, r.administers("exec 2>&1\n"+deploy.command)))
	r.Await(r.ServesAll(r.allContend()))
	r.Regexp(`(?s)(ok +acl .* nomad-updates .*){3}`, r.administers(r.page.next("for node")))

	version := func() string { return r.does(first, "nomad job inspect -t '{{.Version}}' consul-vip") }
	before := version()
	for says, mistake := range map[string]string{
		"NOMAD_TOKEN needs":      "unset NOMAD_TOKEN",
		"connection refused":     "export NOMAD_ADDR=http://127.0.0.1:4649",
		"missing ACL permission": "unset CONSUL_HTTP_TOKEN",
		"vip.hcl:8:3":            "mkdir typo; sed s/require/requires/ vip.hcl >typo/vip.hcl; cd typo",
	} {
		r.Contains(r.administers(fmt.Sprintf("exec 2>&1; %s; ! %s", mistake, deploy.command)), says)
	}
	r.Equal(before, version())

	defer r.follows(nomadGuide + "#Keep the job in git")()
	r.does(first, "echo '# changed' >>vip.hcl")
	r.Contains(r.does(first, "set +e\n"+r.page.next("consul-vip job -max-parallel")+"true"), "3 create/destroy update")
	r.replacesAll(func() { r.runs("consul-vip job", first) })
}

// bootForGuide boots the hosts that the guide assumes, each with a web server.
func bootForGuide(t *testing.T, c lab.ClusterConfig) *recipe {
	t.Helper()
	scene.NeedsNomad(t)
	c.Token = scene.ManagementToken
	r := bootRecipe(t, openPage(t, nomadGuide+"#Set up a cluster"), c)
	for _, b := range r.systems {
		r.serveHTTP(b.Host, ":8080", func(http.ResponseWriter, *http.Request) {})
	}
	return r
}

// preparesClients does the guide's first step, and starts Nomad with more settings.
func (r *recipe) preparesClients(more string) {
	r.T.Helper()
	chmod := r.page.next("chmod 700")
	r.writes("/etc/nomad.d/consul-vip.hcl")
	r.startsNomad(more)
	for _, b := range r.systems {
		r.does(b, chmod)
	}
}

// newSecureCluster starts a cluster with ACLs and TLS, and does the guide's first step.
func newSecureCluster(t *testing.T) *recipe {
	t.Helper()
	dir := t.TempDir()
	certs, err := lab.NewCertificates(dir)
	require.NoError(t, err)
	r := bootForGuide(t, lab.ClusterConfig{TLS: certs})
	r.certificates = certs
	files, err := os.ReadDir(dir)
	r.NoError(err)
	for _, b := range r.systems {
		for _, file := range files {
			write(b, "/etc/nomad-tls/"+file.Name(), scene.ReadFile(t, dir, file.Name()))
		}
		b.Does("cp", "-r", "/etc/nomad-tls", "/etc/consul-vip-tls")
	}
	r.preparesClients(nomadACL + nomadTLS)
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
	deploy := s.commands[0]
	s.next("consul-vip deploy", "IMAGE", image[1])
	s.ready()
	s.commands = append([]string{deploy + " -env=CHANGED=1"}, s.commands...)
	s.Regexp(allPass, s.next("consul-vip deploy", "IMAGE", image[1]))
	s.Traffic.NoLongGap()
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
