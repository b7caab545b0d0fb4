package platform

// An operator who takes the changelog's steps under "Upgrading", in their order. Change these tests with those steps.

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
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
	s := newReleasedSite(t)
	options := s.startsReleasedNomad()
	write(s.owner, "vip.hcl", namesTokenFile+releasedAddresses+providerHook)
	write(s.owner, "chat.hcl", chatHook)
	s.does(s.owner, asManager+"consul-vip deploy "+options+" vip.hcl chat.hcl")
	s.placesAddresses()

	blocks := codeBlocks(t, "guides/upgrade.md#Under Nomad")
	dryRun, deploy := blocks[0].text, blocks[1].text
	with := func(command, args string) string { return asManager + strings.Replace(command, "vip.hcl", args, 1) }
	drops := s.refusedFor(asManager + dryRun)
	s.ElementsMatch([]string{"-drop=chat.hcl", "-drop=NOMAD_ADDR", "-drop=NOMAD_TOKEN"}, drops)
	s.does(s.owner, with(dryRun, strings.Join(drops, " ")+" vip.hcl"))
	s.Contains(s.does(s.owner, with(dryRun, options+" vip.hcl chat.hcl")), "No address comes or goes.")
	s.jobMovesNothing(func() {
		for _, b := range s.systems {
			deb.install(b, "/new")
		}
		s.Regexp(allPass, s.does(s.owner, with(deploy, options+" vip.hcl chat.hcl")))
	})

	s.Contains(s.does(s.owner, "consul-vip validate vip.hcl chat.hcl 2>&1"), "attach = true")
	write(s.owner, "vip.hcl", namesTokenFile+releasedAddresses+attachingHook)
	s.jobMovesNothing(func() { s.Regexp(allPass, s.does(s.owner, with(deploy, options+" chat.hcl vip.hcl"))) })
	s.onlyTheProviderDecides()
}

// namesTokenFile is how a configuration under Nomad names the host's token.
const namesTokenFile = `consul { token_file = "` + tokenFile + `" }` + "\n"

// refusedFor runs a deploy that must fail, and returns the options that it asks for.
func (s *releasedSite) refusedFor(commands string) (drops []string) {
	s.T.Helper()
	out, err := s.shell(s.owner, "exec 2>&1\n"+commands)
	s.Error(err, out)
	return regexp.MustCompile(`-drop=\S*\w`).FindAllString(out, -1)
}

// jobMovesNothing requires that an event gives each host a new task, and that all addresses stay.
func (s *releasedSite) jobMovesNothing(event func()) {
	s.T.Helper()
	hold := s.cloudHold()
	hooks := s.leavingHooks()
	began := time.Now()
	s.tasks().stays(s.owner.Host, func() { s.replacesAll(event) })
	adopted := s.tasks().logs(s.holder.Host, began, sessionAdopted)
	s.Await(scene.Expect("the new task to adopt the session, or to create one", func() error {
		if s.tasks().logs(s.holder.Host, began, "session created").Seen() == nil {
			return nil
		}
		return adopted.Seen()
	}))
	if adopted.Seen() != nil {
		s.tasks().moved(s.holder.Host, began)
	}
	s.Equal(hold, s.cloudHold(), "the hold of %s", cloudAddress)
	s.Equal(hooks, s.leavingHooks())
}

// TestUpgradeStepsWithTheDeb upgrades hosts on which systemd runs the agent, and goes back. The owner has a unit of its own, and the
// spare host has a file that its agent has refused.
func TestUpgradeStepsWithTheDeb(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	scene.Tries(t, upgradesWithTheDeb)
}

func upgradesWithTheDeb(t *testing.T) {
	const (
		ownUnit = "/etc/systemd/system/" + scene.Unit
		before  = releasedAddresses + providerHook + chatHook
		refusal = "refused its last reload"
		members = asManager + "consul-vip members"
	)
	s := newReleasedSite(t)
	s.owner.Does("cp", "/usr/lib/systemd/system/"+scene.Unit, ownUnit)
	for _, b := range s.systems {
		writeEtc(b, before)
		writeDropIns(b, map[string]string{"token.conf": "[Service]\nLoadCredential=token:" + tokenFile + "\nEnvironment=CONSUL_HTTP_TOKEN_FILE=%d/token\n"})
		s.does(b, "systemctl daemon-reload; systemctl enable --now consul-vip")
	}
	s.placesAddresses()
	status := s.releasedStatusToken()
	s.NoError(s.reloadsMistake(s.spare), "the last release's reload hides a refusal")
	s.RestartClient()
	s.Await(s.OwnedBy(s.owner.Host))
	session := s.Store.Session()
	observed := lab.HostsOf(s.Wire.Owned(s.VIP)) // any host may have had the address before it was placed
	events := s.Addresses.Monitor(s.owner.Host)
	talk := converse(s.Scene, s.owner.Host)
	hold := s.cloudHold()
	hooks := s.leavingHooks()

	s.Await(s.prints(s.owner, members, `\n`+s.spare.Host.Name+` .*`+refusal))
	s.reloadsAll(before)
	s.Await(s.prints(s.owner, members+" >members; ! grep '"+refusal+"' members", ""))
	for _, b := range s.systems {
		s.Contains(s.does(b, "./consul-vip validate /etc/consul-vip 2>&1"), "attach = true")
		s.unitAdopts(b, func() { deb.install(b, "/new") })
		s.Await(s.prints(b, members, `\n`+b.Host.Name+` +alive`))
	}

	s.Error(s.reloadsMistake(s.spare), "the reload of the packaged unit")
	s.NoError(s.reloadsMistake(s.owner), "the reload of a unit with the old line")
	oldUnit := s.owner.Does("cat", ownUnit)
	usesUnit := func(text string) {
		write(s.owner, ownUnit, text)
		s.owner.Does("systemctl", "daemon-reload")
	}
	usesUnit(strings.Replace(oldUnit, execReload.FindString(oldUnit), execReload.FindString(scene.ReadFile(t, "../..", "CHANGELOG.md")), 1))
	s.Error(s.reloadsMistake(s.owner), "the reload of a unit with the changelog's line")

	s.reloadsAll(releasedAddresses + chatHook + attachingHook)
	s.Await(s.prints(s.owner, status, "the quorum is unknown"))
	s.does(s.owner, asManager+"consul acl policy update -name consul-vip-status -rules @"+statusPolicy)
	s.Await(s.prints(s.owner, status+" >status; ! grep unknown status", ""))

	s.reloadsAll(before)
	usesUnit(oldUnit)
	for _, b := range s.systems {
		s.unitAdopts(b, func() { deb.install(b, "/old") })
	}

	talk()
	s.Equal(session, s.Store.Session())
	s.Holds(scene.Removed(events, s.VIP, false))
	s.Equal(observed, lab.HostsOf(s.Wire.Owned(s.VIP)), "owners seen by the observer")
	s.Equal([]string{s.owner.Host.Name}, s.Pinger.Report().Hosts(), "owners seen by the client")
	s.Traffic.NoLongGap()
	s.Equal(hold, s.cloudHold(), "the hold of %s", cloudAddress)
	s.Equal(hooks, s.leavingHooks())
}

// execReload finds the first such line of a unit, or the first that the changelog quotes. It skips the comments that only name the key.
var execReload = regexp.MustCompile("ExecReload=[^ :`\n][^`\n]*")

// statusPolicy is where the package installs the rules for a token that only reads.
const statusPolicy = "/usr/share/doc/consul-vip/examples/status-policy.hcl"

// releasedStatusToken creates a token with the installed statusPolicy. It returns a command that shows the bound address with that token.
func (s *releasedSite) releasedStatusToken() (command string) {
	s.T.Helper()
	const secret = "57a70500-0000-4000-8000-000000000001"
	s.does(s.owner, asManager+"consul acl policy create -name consul-vip-status -rules @"+statusPolicy+"\n"+
		"consul acl token create -policy-name consul-vip-status -secret "+secret)
	return fmt.Sprintf("consul-vip status -token=%s %s", secret, s.VIP)
}

// reloadsMistake gives a host a file that validate accepts and the agent refuses. It returns the error of systemctl reload.
func (s *releasedSite) reloadsMistake(b *scene.System) error {
	s.T.Helper()
	refused := logsAgain(b, "configuration not reloaded")
	writeEtc(b, scene.Block(mistyped))
	_, err := s.shell(b, "systemctl reload consul-vip")
	s.Await(refused)
	return err
}

// reloadsAll gives each host a configuration, and waits until its agent has applied it.
func (s *releasedSite) reloadsAll(hcl string) {
	s.T.Helper()
	for _, b := range s.systems {
		reloaded := logsAgain(b, "configuration reloaded")
		writeEtc(b, hcl)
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

// onlyTheProviderDecides requires that the cloud's address works on a host whose chat fails, although the chat's hook stands first.
func (s *releasedSite) onlyTheProviderDecides() {
	s.T.Helper()
	local := s.local[s.spare]
	local.fail("/chat")
	chats := local.count("/chat")
	s.does(s.owner, moveCommand(cloudAddress, s.spare)) // which fails if the hook that decides fails
	s.Await(scene.Expect("the chat's hook to run", func() error {
		if local.count("/chat") == chats {
			return errors.New("no request")
		}
		return nil
	}))
	s.Regexp(cloudAddress.String()+` +held +`+s.spare.Host.Name, s.does(s.owner, asManager+"consul-vip status"))
}
