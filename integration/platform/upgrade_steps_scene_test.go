package platform

// Hosts that were set up by the manual of the last release, and that each upgrade step of the changelog applies to.

import (
	"fmt"
	"net/http"
	"net/netip"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/releases"
)

// cloudAddress has bind = false, so only a hook attaches it to a host.
var cloudAddress = netip.MustParseAddr("203.0.113.10")

// secondAddress is bound on the same host as the scene's address, and needs the same route.
var secondAddress = netip.MustParseAddr("10.77.0.101")

// routesPage has the hook for a route.
const routesPage = "guides/groups.md"

// attachPath is what the provider's hook requests on acquired.
const attachPath = "/provider/acquired"

// The parts of the configuration before the upgrade. Each hook and the http check send a request to the host's [localServer].
const (
	releasedAddresses = `check "web" {
  http = "http://127.0.0.1:8081/web"
}
check "registered" {
  service = "web"
}
vip "10.77.0.100" {
  require = ["web", "registered"]
}
vip "10.77.0.101" {}
vip "203.0.113.10" {
  bind = false
}
`
	chatHook = `hook "chat" {
  vips    = ["203.0.113.10"]
  on      = ["acquired"]
  command = ["curl", "-fsS", "http://127.0.0.1:8081/chat"]
}
`
	// providerHook has the events of the cloud examples.
	providerHook = `hook "provider" {
  vips    = ["203.0.113.10"]
  on      = ["acquired", "released", "lost", "conflict"]
  command = ["sh", "-c", "curl -fsS http://127.0.0.1:8081/provider/$CONSUL_VIP_HOOK_EVENT"]
}
`
	// backupHook has the event that import has chosen for notify_backup.
	backupHook = `hook "WEB-backup" {
  vips    = ["10.77.0.100"]
  on      = ["released"]
  command = ["sh", "-c", "curl -fsS http://127.0.0.1:8081/backup/$CONSUL_VIP_HOOK_EVENT"]
}
`
)

// localServer stands for a host's web server, its cloud provider and a chat. It counts the requests for each path.
type localServer struct {
	mu      sync.Mutex // guards all following fields
	counts  map[string]int
	failing map[string]bool
}

func (l *localServer) answer(w http.ResponseWriter, r *http.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts[r.URL.Path]++
	if l.failing[r.URL.Path] {
		w.WriteHeader(http.StatusInternalServerError)
	}
}

// setFailing decides whether a path fails, and returns how many requests for the path have come so far.
func (l *localServer) setFailing(path string, failing bool) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failing[path] = failing
	return l.counts[path]
}

func (l *localServer) count(path string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts[path]
}

// releasedSite has three hosts with the deb of the last release, and a Consul with ACLs. The new deb is in /new.deb, and its binary
// in root's home.
type releasedSite struct {
	*recipe
	owner  *scene.System // serves the bound addresses
	holder *scene.System // holds the lock of cloudAddress during the upgrade
	spare  *scene.System // has no address during the upgrade, and at first a token that may not read the required service
	local  map[*scene.System]*localServer
	config string // as the operator has last edited it

	oldTokens []string // one for each host, as after a rotation; no agent uses them
}

// newReleasedSite installs the last release, and starts no agent. head is the beginning of the configuration.
func newReleasedSite(t *testing.T, head string) *releasedSite {
	t.Helper()
	files := deb.oldAndNew(t)
	s := &releasedSite{recipe: new(recipe), local: map[*scene.System]*localServer{}}
	s.config = head + releasedAddresses + chatHook + providerHook + backupHook
	l := scene.OwnLab(t, lab.ClusterConfig{Token: scene.ManagementToken, Gateway: true})
	s.Scene = scene.NewWith(t, l, scene.EveryAddress, netip.MustParseAddr("10.77.0.100"))
	s.Name = "consul-vip"
	s.config += s.routeHooks(s.releasedBlock(routesPage, `"replace"`))
	files["/usr/bin/consul"] = s.Consul
	files["/root/consul-vip"] = s.ConsulVIP
	if nomad, err := lab.Nomad.Find(); err == nil {
		files["/usr/bin/nomad"] = nomad
	}
	for _, h := range s.Servers {
		t.Cleanup(func() { s.Faults.Forgets(h) }) // after its system has ended
		b := bootDebian(s.Scene, h, files)
		t.Cleanup(func() {
			if t.Failed() && b.Running() {
				s.keepJournal(b)
			}
		})
		deb.install(b, "/old")
		s.systems = append(s.systems, b)
		s.local[b] = &localServer{counts: map[string]int{}, failing: map[string]bool{}}
		s.serveHTTP(h, "127.0.0.1:8081", s.local[b].answer)
		s.does(b, asManager+"consul services register -name=web")
	}
	s.owner, s.holder, s.spare = s.systems[0], s.systems[1], s.systems[2]

	write(s.owner, "vip.hcl", `vip "10.77.0.100" {}`)
	s.administers(tokensFor(t, scene.Names(s.Servers)...))
	for _, b := range s.systems {
		s.oldTokens = append(s.oldTokens, s.hasToken(b, tokenFile))
		b.Does("rm", tokenFile)
	}
	s.administers(tokensFor(t, s.spare.Host.Name))
	write(s.owner, "vip.hcl", s.config)
	s.administers(tokensFor(t, s.owner.Host.Name, s.holder.Host.Name))
	for _, b := range s.systems {
		s.hasToken(b, tokenFile)
	}
	return s
}

// releasedBlock returns the first block that contains a text from a page of the last release's manual.
func (s *releasedSite) releasedBlock(page, contains string) string {
	s.T.Helper()
	text, err := exec.CommandContext(s.T.Context(), "git", "show", releases.Last().Commit+":docs/"+page).Output()
	s.NoError(err)
	blocks := fenced.FindAllStringSubmatch(string(text), -1)
	i := slices.IndexFunc(blocks, func(block []string) bool { return strings.Contains(block[2], contains) })
	s.NotEqual(-1, i, "a block of the released %s with %q", page, contains)
	return blocks[i][2] + "\n"
}

// routeHooks returns a guide's hook for the route, and a copy of that hook for secondAddress.
func (s *releasedSite) routeHooks(hook string) string {
	return hook + strings.NewReplacer(s.VIP.String(), secondAddress.String(), `hook "route"`, `hook "second-route"`).Replace(hook)
}

// routesFrom is met while a host reaches the network of the route's hook from an address.
func (s *releasedSite) routesFrom(b *scene.System, address netip.Addr) scene.Condition {
	return s.prints(b, "ip route get 198.51.100.1", regexp.QuoteMeta(" src "+address.String()+" "))
}

// placesAddresses waits for the agents, and gives the bound addresses to the owner. The spare host gets cloudAddress, and its provider fails.
func (s *releasedSite) placesAddresses() {
	s.T.Helper()
	for _, b := range []*scene.System{s.owner, s.holder} {
		s.AwaitWithin(2*scene.Soon, checksAre(b, map[string]bool{"web": true, "registered": true}))
	}
	s.AwaitWithin(2*scene.Soon, checksAre(s.spare, map[string]bool{"web": true}))
	s.Await(s.Store.MemberWith(s.spare.Host, cloudAddress, 100))
	s.Await(s.prints(s.owner, moveCommand(s.VIP, s.owner), ""))
	s.Await(s.prints(s.owner, moveCommand(secondAddress, s.holder), "")) // so that its hook is the last to replace the owner's route
	s.Await(s.prints(s.owner, moveCommand(secondAddress, s.owner), ""))
	s.Await(s.prints(s.owner, moveCommand(cloudAddress, s.holder), "")) // so that the spare host has to run its hook
	s.local[s.spare].setFailing(attachPath, true)
	s.Await(s.prints(s.owner, moveCommand(cloudAddress, s.spare), ""))
	s.Await(s.OwnedBy(s.owner.Host))
}

func moveCommand(address netip.Addr, to *scene.System) string {
	return fmt.Sprintf(asManager+"consul-vip move %s -to=%s", address, to.Host.Name)
}

// edits replaces a text in the configuration.
func (s *releasedSite) edits(old, with string) {
	s.T.Helper()
	s.Contains(s.config, old)
	s.config = strings.Replace(s.config, old, with, 1)
}

// cloudHold returns the host that holds the lock of cloudAddress, and the session of that hold.
func (s *releasedSite) cloudHold() string {
	s.T.Helper()
	pair, record := s.Store.LockOf(cloudAddress)
	return record.Node + " " + pair.Session
}

// requests returns how many requests for a path each host has had, in the order owner, holder, spare.
func (s *releasedSite) requests(path string) (counts []int) {
	for _, b := range s.systems {
		counts = append(counts, s.local[b].count(path))
	}
	return counts
}

// leavingHooks returns how often the hooks have run for an address that has left a host.
func (s *releasedSite) leavingHooks() map[string][]int {
	runs := map[string][]int{}
	for _, path := range []string{"/provider/released", "/provider/lost", "/provider/conflict", "/backup/released"} {
		runs[path] = s.requests(path)
	}
	return runs
}

// standbyRuns requires that the standby hook has run a number of times on the host without addresses, and never on the other hosts.
func (s *releasedSite) standbyRuns(times int) {
	s.T.Helper()
	const path = "/backup/standby"
	s.Await(scene.Expect(fmt.Sprint(times, " runs of the standby hook"), func() error {
		if runs := s.local[s.spare].count(path); runs < times {
			return fmt.Errorf("%d", runs)
		}
		return nil
	}))
	s.Pass(scene.Calm)
	s.Equal([]int{0, 0, times}, s.requests(path), "the runs of the standby hook on the owner, the holder and the spare host")
}
