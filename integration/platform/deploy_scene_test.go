package platform

// A site that is updated with consul-vip deploy.

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// siteChecks is the guide's configuration without its address.
const siteChecks = `consul { token_file = "/etc/consul-vip.token" }
check "web" { http = "http://127.0.0.1:8080/" }
`

// siteAddresses has one address for each host. Nomad chooses the first host of an update at random, and this makes it an owner.
var siteAddresses = []string{"10.77.0.100", "10.77.0.101", "10.77.0.102"}

// siteWith returns a configuration in which addresses have some settings.
func siteWith(settings string, addresses ...string) string {
	text := siteChecks
	for _, a := range addresses {
		text += fmt.Sprintf("vip %q {\n%s\n}\n", a, settings)
	}
	return text
}

var goodSite = siteWith(`require = ["web"]`, siteAddresses...)

// deployment is a cluster with ACLs and mutual TLS. Its operator deploys with only the permissions that the guide names.
type deployment struct {
	*recipe
	first    *scene.System
	operator string // commands that set the operator's variables
	options  string // of each deploy
	revision int
}

// newDeployment follows the guide up to its first deploy, in a namespace of Nomad. The hosts' tokens are for a configuration.
func newDeployment(t *testing.T, namespace, config string) *deployment {
	t.Helper()
	d := &deployment{recipe: newSecureCluster(t)}
	d.first = d.systems[0]
	inNamespace := strings.NewReplacer(`"default"`, strconv.Quote(namespace), "=default", "="+namespace).Replace
	d.env = append(d.env, "NOMAD_NAMESPACE="+namespace)
	d.page.next("cat >vip.hcl")
	write(d.first, "vip.hcl", config)
	d.createsTokens()
	d.does(d.first, "nomad namespace apply "+namespace+"\n"+inNamespace(d.page.next("echo 'namespace")))
	d.page.blocks = nil // TestNomadGuide follows the rest
	d.options = consulTLS(t) + d.tokenForNomad("https") + nomadTLSOptions

	policies := codeBlocks(t, nomadGuide+"#Permissions of `deploy`")
	write(d.first, "deploy.policy.hcl", inNamespace(policies[0].text))
	nomadToken := d.does(d.first, "nomad acl policy apply deploy deploy.policy.hcl >/dev/null; nomad acl token create -policy=deploy -t '{{.SecretID}}'")
	_, consulToken := (&scene.Access{Scene: d.Scene}).Grant(policies[1].text)
	d.operator = fmt.Sprintf("export NOMAD_TOKEN=%s CONSUL_HTTP_TOKEN=%s\n", strings.TrimSpace(nomadToken), consulToken.SecretID) +
		"export CONSUL_HTTP_ADDR=https://127.0.0.1:8501 CONSUL_CACERT=$NOMAD_CACERT CONSUL_CLIENT_CERT=$NOMAD_CLIENT_CERT CONSUL_CLIENT_KEY=$NOMAD_CLIENT_KEY\n"
	return d
}

// newDeployedSite is newDeployment with a first run of goodSite.
func newDeployedSite(t *testing.T) *deployment {
	t.Helper()
	d := newDeployment(t, "default", goodSite)
	d.passes(goodSite)
	return d
}

// story runs a part of a test. The later parts build on it, so they are left out after a failure.
func (d *deployment) story(name string, part func()) {
	if !d.T.Failed() {
		tries(d.Scene, name, part)
	}
}

// changed returns a configuration with a new comment, for which Nomad replaces every agent.
func (d *deployment) changed(config string) string {
	d.revision++
	return fmt.Sprintf("%s# revision %d\n", config, d.revision)
}

// command saves a configuration, and returns the command that deploys it.
func (d *deployment) command(config string, flags ...string) string {
	write(d.first, "vip.hcl", config)
	return strings.Join(slices.Concat([]string{"consul-vip deploy", d.options}, flags, []string{"vip.hcl"}), " ")
}

var exitLine = regexp.MustCompile(`(?s)^(.*)exit code (\d+)\n$`)

// waitingLine comes whenever something takes long, and so at any place on a busy machine.
var waitingLine = regexp.MustCompile(`(?m)^Waiting for .*\n`)

// ends runs commands as the operator, requires an exit code of the last one, and returns what they have printed, without the lines
// about waiting.
func (d *deployment) ends(code int, commands string) string {
	d.T.Helper()
	return waitingLine.ReplaceAllString(d.endsAfterWaiting(code, commands), "")
}

func (d *deployment) endsAfterWaiting(code int, commands string) string {
	d.T.Helper()
	began := time.Now()
	found := exitLine.FindStringSubmatch(d.does(d.first, d.operator+"exec 2>&1; set +e\n"+commands+"\necho exit code $?"))
	d.T.Logf("deploy took %v:\n%s", time.Since(began).Round(100*time.Millisecond), found[1])
	d.Equal(strconv.Itoa(code), found[2], "the exit code after:\n%s", found[1])
	return found[1]
}

func (d *deployment) passes(config string, flags ...string) string {
	d.T.Helper()
	return d.ends(0, d.command(config, flags...))
}

func (d *deployment) fails(config string, flags ...string) string {
	d.T.Helper()
	return d.ends(1, d.command(config, flags...))
}

// refuses requires that deploy changes nothing, for a reason that matches an expression.
func (d *deployment) refuses(reason, config string, flags ...string) {
	d.T.Helper()
	before := d.version()
	d.Regexp(`(?s)refused, and nothing has changed.*`+reason, d.fails(config, flags...))
	d.Equal(before, d.version(), "the job")
}

// stops requires that deploy reverts an update after its first host, for a reason that matches an expression, and that the
// visitors do not notice.
func (d *deployment) stops(reason, config string, flags ...string) (output string) {
	d.T.Helper()
	d.visited(func() {
		d.Len(d.replaces(func() { output = d.endsAfterWaiting(1, d.command(config, flags...)) }), 1, "the hosts that the update has reached")
	})
	d.Regexp(`h\d is back\nconsul-vip: the job is reverted, because h\d `+reason, output)
	d.succeedsAsAdmin("consul-vip status")
	return output
}

// version returns the job's version, or nothing if there is no job.
func (d *deployment) version() string {
	return d.does(d.first, "nomad job inspect -t '{{.Version}}' consul-vip 2>/dev/null || true")
}

func (d *deployment) succeedsAsAdmin(commands string) {
	d.T.Helper()
	d.Await(d.prints(d.first, asManager+commands, ""))
}

// allocations returns all allocations of the job.
func (d *deployment) allocations() (all []lab.Allocation) {
	d.T.Helper()
	d.NoError(json.Unmarshal([]byte(d.does(d.first, "nomad job allocs -json consul-vip")), &all))
	return all
}

// replaces returns the hosts that get a new allocation during an event.
func (d *deployment) replaces(event func()) (hosts []string) {
	d.T.Helper()
	before := d.allocations()
	event()
	for _, a := range d.allocations() {
		if !slices.ContainsFunc(before, func(old lab.Allocation) bool { return old.ID == a.ID }) && !slices.Contains(hosts, a.NodeName) {
			hosts = append(hosts, a.NodeName)
		}
	}
	slices.Sort(hosts)
	return hosts
}

// visited gives each host one of siteAddresses, and requires that their visitors lose no request to an event.
func (d *deployment) visited(event func()) {
	d.T.Helper()
	for i, address := range siteAddresses {
		d.succeedsAsAdmin(fmt.Sprintf("consul-vip move %s -to=%s", address, d.Servers[i].Name))
	}
	d.visitedAt(siteAddresses, event)
}

// movesNothing is visited for an update in which each host must keep its address.
func (d *deployment) movesNothing(update func()) {
	d.T.Helper()
	d.visited(func() {
		began := time.Now()
		update()
		for i, h := range d.Servers {
			if !strings.HasPrefix(d.ownerOf(siteAddresses[i]), h.Name+"\n") {
				d.tasks().moved(h, began)
			}
		}
	})
}

// visitedAt requires that the visitors of some addresses lose no request to an event, except one that is open at a move.
func (d *deployment) visitedAt(addresses []string, event func()) {
	d.T.Helper()
	var crowds []*crowd
	var owners []string
	for _, address := range addresses {
		c := newCrowd(d.Scene, address+":8080", time.Duration(len(addresses))*visitorsApart)
		defer c.leaves()
		d.Await(c.gets(""))
		crowds = append(crowds, c)
		owners = append(owners, d.ownerOf(address))
	}
	event()
	for i, c := range crowds {
		d.Await(c.gets(""))
		if d.ownerOf(addresses[i]) == owners[i] {
			c.suffersOnly()
		} else {
			c.suffersOneMove()
		}
	}
}

// ownerOf returns the owner of an address, and since when it has been that.
func (d *deployment) ownerOf(address string) string {
	return d.does(d.first, asManager+"consul kv get consul-vip/"+address+"/.lock | jq -r '.node, .since'")
}
