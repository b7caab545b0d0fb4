package platform

// An operator who takes the changelog's steps under "Upgrading", in their order. Change these tests with those steps.

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/scene"
)

// sessionAdopted is what an agent logs when it keeps the locks of the previous process, also those with bind = false.
const sessionAdopted = "adopted the session of the previous process"

// TestUpgradeStepsUnderNomad upgrades a job that the last release's guide has started, in a cluster with both ACLs.
func TestUpgradeStepsUnderNomad(t *testing.T) {
	t.Parallel()
	scene.NeedsNomad(t)
	needsDebian(t)
	scene.Tries(t, upgradesUnderNomad)
}

func upgradesUnderNomad(t *testing.T) {
	s := newReleasedJob(t)
	jobPorts := s.jobPorts()
	s.answers(jobPorts, http.StatusOK, "/", "/v1/status")

	s.movesTheFailingAddress()
	s.preparesUpgrade()
	s.config += "http { address = \":9555\" }\n"
	options := s.optionsOfTheBlock()
	blocks := codeBlocks(t, "guides/upgrade.md#Under Nomad")
	deploys := func(block codeBlock) string {
		write(s.owner, "vip.hcl", s.config)
		return s.does(s.owner, asManager+strings.Replace(block.text, "vip.hcl", options+" vip.hcl", 1))
	}
	s.Contains(deploys(blocks[0]), "No address comes or goes.")
	s.jobMovesNothing(func() {
		for _, b := range s.systems {
			deb.install(b, "/new")
		}
		s.Regexp(allPass, deploys(blocks[1]))
	})
	s.answers(s.jobPorts(), http.StatusNotFound, "/", "/v1/status")
	s.answers(s.jobPorts(), http.StatusOK, "/metrics", "/healthz", "/readyz")
	var fixedPorts []string
	for _, h := range s.Servers {
		fixedPorts = append(fixedPorts, h.Addr.String()+":9555")
	}
	s.answers(fixedPorts, http.StatusOK, "/", "/v1/status")

	s.addsStandby()
	s.changesRouteHooks()
	s.jobMovesNothing(func() {
		s.deletesOldTokens()
		s.Regexp(allPass, deploys(blocks[1]))
		s.addsRoutes()
	})
	s.standbyRuns(1)
	s.jobMovesNothing(func() { s.does(s.owner, "nomad job restart -yes -on-error=fail -batch-wait=5s consul-vip") })
	s.standbyRuns(2)

	s.routeStays()
	s.onlyTheProviderDecides()
	s.riseHolds()
}

// newReleasedJob runs the job with the shell block of the last release's guide.
func newReleasedJob(t *testing.T) *releasedSite {
	t.Helper()
	s := newReleasedSite(t, fmt.Sprintf("consul { token_file = %q }\n", tokenFile))
	for _, b := range s.systems {
		write(b, "/etc/nomad.d/consul-vip.hcl", rawExec)
	}
	s.startsNomad(nomadACL)
	for _, b := range s.systems {
		s.does(b, "chmod 700 /opt/nomad/data")
	}
	s.logsInToNomad(s.owner)
	s.does(s.owner, s.releasedBlock(nomadGuide, "nomad job plan"))
	s.placesAddresses()
	return s
}

// optionsOfTheBlock returns the options that the shell block has given to "consul-vip job", with the token that it has created.
func (s *releasedSite) optionsOfTheBlock() string {
	s.T.Helper()
	accessor := regexp.MustCompile(`\nconsul-vip +client +\S+ +(\S+)`).FindStringSubmatch(s.does(s.owner, "nomad acl token list"))
	s.NotNil(accessor, "the token of the block")
	secret := regexp.MustCompile(`Secret ID += (\S+)`).FindStringSubmatch(s.does(s.owner, "nomad acl token info "+accessor[1]))
	return "-env NOMAD_ADDR=http://127.0.0.1:4646 -env NOMAD_TOKEN=" + secret[1]
}

// jobPorts returns the address and the dynamic port of each agent.
func (s *releasedSite) jobPorts() []string {
	s.T.Helper()
	const command, port = "nomad service info consul-vip", `10\.77\.0\.1\d:\d+`
	s.Await(s.prints(s.owner, command, `(?s)(`+port+`.*){3}`))
	return regexp.MustCompile(port).FindAllString(s.does(s.owner, command), -1)
}

// answers waits until the client gets a status for some paths at each of some addresses.
func (s *releasedSite) answers(addresses []string, status int, paths ...string) {
	s.T.Helper()
	for _, address := range addresses {
		for _, path := range paths {
			s.Await(scene.Expect(fmt.Sprintf("%s%s to answer %d", address, path, status), func() error {
				code, body, err := s.HTTP.AskAt(s.Client, address, path)
				if err == nil && code != status {
					err = fmt.Errorf("%d: %.200s", code, body)
				}
				return err
			}))
		}
	}
}

// jobMovesNothing requires that an event gives each host a new task, and that all addresses stay.
func (s *releasedSite) jobMovesNothing(event func()) {
	s.T.Helper()
	hold := s.cloudHold()
	hooks := s.leavingHooks()
	events := s.Addresses.Monitor(s.owner.Host)
	began := time.Now()
	s.tasks().stays(s.owner.Host, func() { s.replacesAll(event) })
	s.Holds(scene.Removed(events, secondAddress, false))
	if !s.Comes(scene.Soon, s.tasks().logs(s.holder.Host, began, sessionAdopted)) {
		s.tasks().moved(s.holder.Host, began)
	}
	s.Equal(hold, s.cloudHold(), "the hold of %s", cloudAddress)
	s.Equal(hooks, s.leavingHooks())
}

// TestUpgradeStepsWithTheDeb upgrades hosts on which the packaged unit runs the agent, and which follow the recipe for egress.
func TestUpgradeStepsWithTheDeb(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	scene.Tries(t, upgradesWithTheDeb)
}

func upgradesWithTheDeb(t *testing.T) {
	const egress = "recipes/egress.md"
	s := newReleasedSite(t, "")
	for _, b := range s.systems {
		writeEtc(b, s.config)
		writeDropIns(b, map[string]string{"token.conf": "[Service]\nLoadCredential=token:" + tokenFile + "\nEnvironment=CONSUL_HTTP_TOKEN_FILE=%d/token\n"})
		write(b, egressFiles[0], s.releasedBlock(egress, egressFiles[0]))
		s.does(b, s.releasedBlock(egress, "systemctl enable nftables")+"systemctl daemon-reload; systemctl enable --now consul-vip")
	}
	s.placesAddresses()
	s.movesTheFailingAddress()
	s.RestartClient()
	s.Await(s.OwnedBy(s.owner.Host))
	session := s.Store.Session()
	events := s.Addresses.Monitor(s.owner.Host)
	talk := converse(s.Scene, s.owner.Host)
	hold := s.cloudHold()
	hooks := s.leavingHooks()

	s.preparesUpgrade()
	s.reloadsAll()
	for _, b := range s.systems {
		s.does(b, "./consul-vip validate /etc/consul-vip")
		s.unitAdopts(b, func() { deb.install(b, "/new") })
		s.Await(s.prints(b, asManager+"consul-vip members", `\n`+b.Host.Name+` +alive`))
	}

	s.addsStandby()
	s.deletesOldTokens()
	s.changesRouteHooks()
	s.reloadsAll()
	s.addsRoutes()
	s.standbyRuns(0)
	for _, b := range s.systems {
		s.unitAdopts(b, b.Restart)
	}
	s.standbyRuns(1)

	s.page = openPage(t, egress+"#3. Load them at each boot")
	s.writes(egressFiles[1])
	s.writes(egressFiles[2])
	s.runs("systemctl daemon-reload", s.systems...)
	for _, b := range s.systems {
		s.does(b, "sed -i /egress.nft/d /etc/nftables.conf; systemctl is-active egress")
		s.Equal(1, strings.Count(b.Does("nft", "list", "ruleset"), "snat to 10.77.0.100"), "the rules on %s", b.Host.Name)
	}

	talk()
	s.Equal(session, s.Store.Session())
	s.Holds(scene.Removed(events, s.VIP, false))
	s.Holds(scene.Removed(events, secondAddress, false))
	s.Traffic.Seen(s.owner.Host)
	s.Traffic.NoLongGap()
	s.Equal(hold, s.cloudHold(), "the hold of %s", cloudAddress)
	s.Equal(hooks, s.leavingHooks())

	s.routeStays()
	s.onlyTheProviderDecides()
	s.riseHolds()
}

// reloadsAll gives each host the configuration, and waits until its agent has applied it.
func (s *releasedSite) reloadsAll() {
	s.T.Helper()
	for _, b := range s.systems {
		reloaded := logsAgain(b, "configuration reloaded")
		writeEtc(b, s.config)
		b.Does("systemctl", "reload", scene.Unit)
		s.Await(reloaded)
	}
}

// unitAdopts requires that an event replaces a host's agent, and that the new process keeps the address that the host has.
func (s *releasedSite) unitAdopts(b *scene.System, event func()) {
	s.T.Helper()
	sign := map[*scene.System]string{s.owner: "address adopted", s.holder: sessionAdopted, s.spare: taskStarted}[b]
	b.Adopts(event, logsAgain(b, sign))
}

// logsAgain is met when the unit has logged a text from now on.
func logsAgain(b *scene.System, text string) scene.Condition {
	before := strings.Count(b.Journal("debug"), text)
	return scene.Expect(fmt.Sprintf("the unit on %s to log %q again", b.Host.Name, text), func() error {
		if journal := b.Journal("debug"); strings.Count(journal, text) == before {
			return fmt.Errorf("only %s", journal)
		}
		return nil
	})
}

// movesTheFailingAddress takes the only step that moves an address: cloudAddress leaves the host whose provider fails.
func (s *releasedSite) movesTheFailingAddress() {
	s.T.Helper()
	s.Await(s.prints(s.owner, asManager+"consul-vip status", "failing on "+s.spare.Host.Name))
	s.Await(s.prints(s.owner, moveCommand(cloudAddress, s.holder), ""))
	s.local[s.spare].setFailing(attachPath, false)
	s.Pass(scene.Calm) // for the hooks of this move
}

// preparesUpgrade takes the other steps before the upgrade that do not depend on what runs the agents.
func (s *releasedSite) preparesUpgrade() {
	s.T.Helper()
	s.edits(chatHook+providerHook, providerHook+chatHook)
	s.edits(`"lost", `, "")
	s.Holds(s.prints(s.spare, "consul-vip doctor -token-file="+tokenFile+" || true", "the token lacks a permission"))
	s.createsTokens()
	s.AwaitWithin(2*scene.Soon, checksAre(s.spare, map[string]bool{"registered": true}))
	s.edits("/web\"\n", "/web\"\n  rise = 3\n")
}

func (s *releasedSite) addsStandby() {
	s.T.Helper()
	s.edits(`["released"]`, `["standby", "released"]`)
}

// deletesOldTokens runs the manual's block for each host, and requires that Consul knows the current tokens but not the old tokens.
func (s *releasedSite) deletesOldTokens() {
	s.T.Helper()
	block := codeBlocks(s.T.T, "start/install.md#Delete old tokens")[0].text
	for i, b := range s.systems {
		s.administers(strings.Replace(block, "node=h1", "node="+b.Host.Name, 1))
		s.Await(s.prints(b, "! consul acl token read -self -token="+s.oldTokens[i]+" 2>&1", "ACL not found"))
		s.hasToken(b, tokenFile)
	}
}

// changesRouteHooks gives both hooks for the route the command of the current guide.
func (s *releasedSite) changesRouteHooks() {
	s.T.Helper()
	s.edits(s.routeHooks(s.releasedBlock(routesPage, `"replace"`)), s.routeHooks(codeBlocks(s.T.T, routesPage+"#Routes")[0].text+"\n"))
}

// addsRoutes runs the guide's command on the owner for both addresses. The released hooks have left the route of only one address.
func (s *releasedSite) addsRoutes() {
	s.T.Helper()
	command := codeBlocks(s.T.T, routesPage+"#Routes")[1].text + " 2>&1 || true\n"
	out := s.does(s.owner, command+strings.Replace(command, s.VIP.String(), secondAddress.String(), 1))
	s.Equal("RTNETLINK answers: File exists\n", out)
}

// routeStays moves secondAddress away and back, and requires that the owner keeps the route of its other address meanwhile.
// The first round needs the route that was added by hand, and the second round needs the new hook.
func (s *releasedSite) routeStays() {
	s.T.Helper()
	for range 2 {
		s.does(s.owner, moveCommand(secondAddress, s.holder))
		s.Holds(s.routesFrom(s.owner, s.VIP))
		s.Await(s.routesFrom(s.holder, secondAddress))
		s.does(s.owner, moveCommand(secondAddress, s.owner))
		s.Await(s.routesFrom(s.owner, secondAddress))
	}
}

// onlyTheProviderDecides requires that a host keeps the cloud's address although its chat fails, and gives it up if its provider fails.
func (s *releasedSite) onlyTheProviderDecides() {
	s.T.Helper()
	s.local[s.spare].setFailing("/chat", true)
	s.does(s.owner, moveCommand(cloudAddress, s.spare))
	hold := s.cloudHold()
	tried := s.local[s.spare].count("/chat")
	s.Await(scene.Expect("four more failures of the chat's hook", func() error { // as many would end the turn of the hook that attaches
		if runs := s.local[s.spare].count("/chat") - tried; runs < 4 {
			return fmt.Errorf("%d", runs)
		}
		return nil
	}))
	s.Equal(hold, s.cloudHold(), "the hold of %s", cloudAddress)
	s.does(s.owner, asManager+"consul-vip status")

	s.local[s.holder].setFailing(attachPath, true)
	out, err := s.shell(s.owner, moveCommand(cloudAddress, s.holder)+" 2>&1")
	s.Error(err, out)
	s.Contains(out, "hook provider: exit status 22")
	s.Await(s.prints(s.owner, asManager+"consul-vip status", cloudAddress.String()+` +held +h[13] `))
}

// riseHolds requires that a host whose web server is back needs three runs of the check, as it did before the upgrade.
func (s *releasedSite) riseHolds() {
	s.T.Helper()
	web := s.local[s.spare]
	web.setFailing("/web", true)
	s.Await(checksAre(s.spare, map[string]bool{"web": false}))
	before := web.setFailing("/web", false)
	s.Await(checksAre(s.spare, map[string]bool{"web": true}))
	s.GreaterOrEqual(web.count("/web")-before, 3, "the requests until the host was fit")
}
