package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/internal/testkit/releases"
)

// oldEnv names a binary that TestRollingUpgrade tests instead of the releases.
const oldEnv = "INTEGRATION_OLD"

// upgradeConfigs are configurations that a version accepted and a later one may not. The other
// versions run with the defaults.
var upgradeConfigs = map[string]config{
	"0.1.0": {consul: `  check_ttl = "10s"`, vip: `preempt_delay = "20s"`}, // 0.2.0 refused both lines
}

// TestRollingUpgrade replaces a release by the new version, one host after the other, and then
// goes back. Every stop of an owner is a handover, with the other version too. The pins, the
// drain and the records of the release stay in effect.
func TestRollingUpgrade(t *testing.T) {
	if bin := os.Getenv(oldEnv); bin != "" {
		abs, err := filepath.Abs(bin)
		require.NoError(t, err)
		tries(t, func(t *testing.T) { rollingUpgrade(t, abs, config{}) })
		return
	}
	for _, r := range releases.All() {
		t.Run(r.Commit, func(t *testing.T) {
			t.Parallel()
			old := releasedBinary(t, r.Commit)
			tries(t, func(t *testing.T) { rollingUpgrade(t, old, upgradeConfigs[r.Version]) })
		})
	}
}

func rollingUpgrade(t *testing.T, old string, c config) {
	next := func() netip.Addr { return ipv4.addr(int(addresses.Add(1))) }
	s := newSceneWith(t, sharedLabOf(t, lab.Clients), everyAddress, next(), next(), next())
	u := &upgrade{
		scene: s, config: c, binaries: map[*lab.Host]string{}, names: map[string]string{old: "old", s.ConsulVIP: "new"},
		pinned: s.vips[1], parked: s.vips[2], pinnedTo: s.Servers[1], drained: s.Servers[2],
	}
	for _, h := range s.Servers {
		u.start(h, old)
		s.await(s.memberOn(h))
	}
	s.settled()

	u.operate(old, "move", u.pinned.String(), "-to="+u.pinnedTo.Name)
	u.operate(old, "release", "-hold", u.parked.String())
	u.operate(old, "drain", "-node="+u.drained.Name)
	u.replaceAll("upgrade", s.ConsulVIP)

	// The new version undoes what the release wrote, and takes over from its final record.
	u.operate(s.ConsulVIP, "undrain", "-node="+u.drained.Name)
	u.operate(s.ConsulVIP, "move", u.parked.String(), "-to="+u.drained.Name)
	s.await(s.allOn(u.drained, u.parked))

	u.operate(s.ConsulVIP, "release", "-hold", u.parked.String())
	u.operate(s.ConsulVIP, "drain", "-node="+u.drained.Name)
	u.replaceAll("way back", old)

	for _, p := range s.instances {
		for _, e := range p.Entries() {
			s.NotEqual("error", e.Get("@level"), "%v", e)
		}
	}
}

// upgrade is a scene with instances of two versions. Its first address is free to move.
type upgrade struct {
	*scene
	config   config
	binaries map[*lab.Host]string // that run
	names    map[string]string    // of the binaries

	pinned, parked    netip.Addr // to pinnedTo, and to nobody
	pinnedTo, drained *lab.Host
}

// start starts an instance of a version.
func (u *upgrade) start(h *lab.Host, bin string) {
	u.t.Helper()
	u.startAs(h, lab.Command{Args: []string{bin, "agent", "-config=" + u.configure(h, u.hcl(u.config))}})
	u.binaries[h] = bin
}

// operate runs a command of a version, which must succeed.
func (u *upgrade) operate(bin string, args ...string) {
	u.t.Helper()
	out, err := u.Servers[0].Run(u.t.Context(), lab.Command{Args: slices.Concat([]string{bin}, args, []string{"-prefix=" + u.name})})
	u.NoError(err, "%q of the %s version: %s", args, u.names[bin], out)
}

// replaceAll replaces the instance of every host by one of a version. It begins with the
// owner, and goes on with the next owner if that is not replaced yet.
func (u *upgrade) replaceAll(what, bin string) {
	u.t.Helper()
	stored := u.stored()
	left := slices.Clone(u.Servers)
	for len(left) > 0 {
		i := max(0, slices.Index(left, u.owner()))
		u.replace(what, left[i], bin)
		left = slices.Delete(left, i, i+1)
	}
	u.pass(calm)
	u.holds(u.notOn(u.drained))
	u.Equal(stored, u.stored(), "the keys after the %s", what)
}

// stored returns the operator's keys, and the final record of the parked address.
func (u *upgrade) stored() (values []string) {
	u.t.Helper()
	for _, key := range []string{pinKey(u.pinned), pinKey(u.parked), lockKey(u.parked), drainKey(u.drained.Name)} {
		pair := u.get(key)
		u.NotNil(pair, key)
		values = append(values, string(pair.Value))
	}
	u.Regexp(`^\{"at":"[^"]+"`, values[3], "the drain")
	return values
}

// replace stops the instance of a host, starts another one, and checks what the client saw
// of that.
func (u *upgrade) replace(what string, h *lab.Host, bin string) {
	u.t.Helper()
	owner, version := u.owner(), u.names[u.binaries[h]]
	u.restartClient()
	u.await(u.ownedBy(owner))
	u.stop(u.instanceOn(h))
	next := owner
	if h == owner {
		next = u.takenOver(h)
	}
	u.NotEqual(u.drained.Name, next.Name, "the owner is drained")

	u.start(h, bin)
	u.await(condition{h.Name + " to be a member", func() error {
		_, err := u.priorities(h)
		return err
	}})
	if h != u.drained {
		u.await(u.memberWith(h, u.vip, 100))
	}
	u.await(u.allOn(u.pinnedTo, u.pinned))
	for reader := range u.names {
		u.reads(reader, next)
	}
	u.await(u.ownedBy(next))
	u.handoversInTime()
	seen := u.client.Report()
	u.t.Logf("%s: stop of %s (%s), owner %s, then %s (%s): %v", what, h.Name, version, owner.Name, next.Name, u.names[u.binaries[next]], seen)
	u.noLongGap()
}

// reads requires that the status command of a version understands the keys.
func (u *upgrade) reads(bin string, owner *lab.Host) {
	u.t.Helper()
	want := []string{"held by " + owner.Name + ", pin ", "held by " + u.pinnedTo.Name + ", pin " + u.pinnedTo.Name, "free by , pin -"}
	u.retry("status of the "+u.names[bin]+" version", func() error {
		// The parked address makes the exit code 1.
		out, failed := owner.Run(u.t.Context(), lab.Command{Args: []string{bin, "status", "-json", "-prefix=" + u.name}})
		var rows []row
		if err := json.Unmarshal(out, &rows); err != nil {
			return errors.Join(failed, err)
		}
		var got []string
		for _, r := range rows {
			got = append(got, fmt.Sprintf("%s by %s, pin %s", r.text("state"), r.text("node"), r.text("pin")))
		}
		if !slices.Equal(want, got) {
			return fmt.Errorf("%q instead of %q", got, want)
		}
		return nil
	})
}

// releasedBinary returns the binary of a commit from the user's cache, and builds it if necessary.
func releasedBinary(t *testing.T, commit string) string {
	t.Helper()
	return releasedFile(t, commit)
}

// releasedFile returns the file that internal/compat/build.sh builds from these arguments.
func releasedFile(t *testing.T, commit string, format ...string) string {
	t.Helper()
	root, err := lab.ModuleRoot()
	require.NoError(t, err)
	if err := exec.Command("git", "-C", root, "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		t.Skipf("needs a git clone with the commit %s, or a binary in %s", commit, oldEnv)
	}
	var stderr strings.Builder
	build := exec.Command("sh", append([]string{filepath.Join(root, "internal", "compat", "build.sh"), commit}, format...)...)
	build.Stderr = &stderr
	path, err := build.Output()
	require.NoError(t, err, "%s: %s", build, &stderr)
	return strings.TrimSpace(string(path))
}
