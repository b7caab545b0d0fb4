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

// The parts of the configuration before the upgrade. Each hook and the check send a request to the host's [localServer].
const (
	releasedAddresses = `check "web" {
  http = "http://127.0.0.1:8081/web"
}
vip "10.77.0.100" {
  require = ["web"]
}
vip "203.0.113.10" {
  bind = false
}
`
	// providerHook has the events of the cloud examples. The last release needs it before chatHook.
	providerHook = `hook "provider" {
  vips    = ["203.0.113.10"]
  on      = ["acquired", "released", "conflict"]
  command = ["sh", "-c", "curl -fsS http://127.0.0.1:8081/provider/$CONSUL_VIP_HOOK_EVENT"]
}
`
	chatHook = `hook "chat" {
  vips    = ["203.0.113.10"]
  on      = ["acquired"]
  command = ["curl", "-fsS", "http://127.0.0.1:8081/chat"]
}
`
)

// attachingHook is providerHook with the key that the last release refuses.
var attachingHook = strings.Replace(providerHook, "\n}", "\n  attach  = true\n}", 1)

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

// fail makes all further requests for a path fail.
func (l *localServer) fail(path string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failing[path] = true
}

func (l *localServer) count(path string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts[path]
}

// releasedSite has three hosts with the deb of the last release, which are also Consul's servers. The new deb is in /new.deb, and
// its binary in root's home.
type releasedSite struct {
	*recipe
	owner  *scene.System // serves the bound address
	holder *scene.System // holds the lock of cloudAddress during the upgrade
	spare  *scene.System // has no address during the upgrade
	local  map[*scene.System]*localServer
}

// newReleasedSite returns a site whose Consul has ACLs, with a token on each host.
func newReleasedSite(t *testing.T) *releasedSite {
	t.Helper()
	s := bootReleased(t, lab.ClusterConfig{Token: scene.ManagementToken, Gateway: true})
	write(s.owner, "vip.hcl", releasedAddresses+providerHook)
	s.createsTokens()
	return s
}

// bootReleased installs the last release, and starts no agent.
func bootReleased(t *testing.T, c lab.ClusterConfig) *releasedSite {
	t.Helper()
	files := deb.oldAndNew(t)
	s := &releasedSite{recipe: new(recipe), local: map[*scene.System]*localServer{}}
	s.Scene = scene.NewWith(t, scene.OwnLab(t, c), scene.EveryAddress, netip.MustParseAddr("10.77.0.100"))
	s.Name = "consul-vip"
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
	}
	s.owner, s.holder, s.spare = s.systems[0], s.systems[1], s.systems[2]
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

// startsReleasedNomad starts a Nomad with ACLs as the last release's guide says. It returns the options of deploy that give the
// agents a token for Nomad.
func (s *releasedSite) startsReleasedNomad() (options string) {
	s.T.Helper()
	for _, b := range s.systems {
		write(b, "/etc/nomad.d/consul-vip.hcl", rawExec)
	}
	s.startsNomad(nomadACL)
	for _, b := range s.systems {
		s.does(b, s.releasedBlock(nomadGuide, "chmod 700"))
	}
	s.logsInToNomad(s.owner)
	out := s.does(s.owner, s.releasedBlock(nomadGuide, "nomad acl policy apply")+s.releasedBlock(nomadGuide, "nomad acl token create"))
	secret := regexp.MustCompile(`Secret ID += (\S+)`).FindStringSubmatch(out)
	s.NotNil(secret, out)
	return strings.Replace(strings.TrimSpace(s.releasedBlock(nomadGuide, "NOMAD_TOKEN=SECRET")), "SECRET", secret[1], 1)
}

// placesAddresses waits for the agents, and gives each address to its host.
func (s *releasedSite) placesAddresses() {
	s.T.Helper()
	s.allContend()
	s.Await(s.prints(s.owner, moveCommand(s.VIP, s.owner), ""))
	s.Await(s.prints(s.owner, moveCommand(cloudAddress, s.holder), ""))
	s.Await(s.OwnedBy(s.owner.Host))
	s.Pass(scene.Calm) // for the hooks of these moves
}

func moveCommand(address netip.Addr, to *scene.System) string {
	return fmt.Sprintf(asManager+"consul-vip move %s -to=%s", address, to.Host.Name)
}

// cloudHold returns the host that holds the lock of cloudAddress, and the session of that hold.
func (s *releasedSite) cloudHold() string {
	s.T.Helper()
	pair, record := s.Store.LockOf(cloudAddress)
	return record.Node + " " + pair.Session
}

// leavingHooks returns how often the provider's hook has run on each host for an address that has left.
func (s *releasedSite) leavingHooks() (runs []int) {
	for _, b := range s.systems {
		runs = append(runs, s.local[b].count("/provider/released")+s.local[b].count("/provider/conflict"))
	}
	return runs
}
