package operator

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// reloading is a scene whose agents have sockets that the command reload finds.
type reloading struct{ *scene.Scene }

// start starts an agent with these blocks.
func (s reloading) start(h *lab.Host, blocks string, env ...string) {
	s.T.Helper()
	s.StartFrom(h, s.Configure(h, s.Head(scene.Config{})+blocks), append(env, "CONSUL_VIP_SOCKET="+s.CLI.SocketOf(h))...)
	s.Await(s.Store.MemberWith(h, s.VIP, 100))
}

// reload writes the file of a host, and requires an exit code of the command. It returns all that the command has printed.
func (s reloading) reload(h *lab.Host, blocks string, code int, flags ...string) string {
	s.T.Helper()
	s.Configure(h, s.Head(scene.Config{})+blocks)
	args := append([]string{"sh", "-c", `"$@" 2>&1; echo "exit code $?"`, "sh", s.ConsulVIP, "reload", "-socket=" + s.CLI.SocketOf(h)}, flags...)
	out, err := h.Run(s.T.Context(), lab.Command{Args: args})
	s.NoError(err)
	s.T.Logf("reload %v on %s:\n%s", flags, h.Name, out)
	s.Contains(string(out), fmt.Sprintln("exit code", code))
	return string(out)
}

// TestReloadCommandAddsAndRemoves follows the life of a second address, and of a typo.
func TestReloadCommandAddsAndRemoves(t *testing.T) {
	t.Parallel()
	kept, second, typo := scene.Addr(10, 77, 7, 21), scene.Addr(10, 77, 7, 22), scene.Addr(10, 7, 7, 22)
	s := reloading{scene.NewOf(t, scene.EveryAddress, kept, second)}
	h1, h2 := s.Servers[0], s.Servers[1]
	one, both, remove := scene.Block(kept), scene.Block(kept)+scene.Block(second), "-remove="+second.String()
	s.start(h1, one)
	s.start(h2, one)
	s.Contains(s.reload(h1, one, 0), "No address comes or goes.\nReloaded.")
	s.Contains(s.reload(h1, scene.Block(kept, "priorty = 1"), 1), "Unsupported argument")
	s.Contains(s.reload(h1, one+scene.Block(typo), 0), "+ "+typo.String())
	s.Await(prints(s.Scene, h1, "cannot take "+typo.String(), 1, "members"))
	s.Contains(s.reload(h1, both, 0), fmt.Sprintf("+ %s\n- %s\n", second, typo))
	s.Holds(s.Addresses.AllOn(h1, second))
	s.reload(h2, both, 0)

	for _, flags := range [][]string{nil, {"-force"}} {
		out := s.reload(h1, one, 1, flags...)
		s.Contains(out, fmt.Sprintf("- %s, which h1 serves\n", second))
		s.Contains(out, "If that is no mistake, add "+remove)
	}
	s.Contains(s.reload(h1, both, 1, remove), "the new configuration still has it")
	s.Holds(s.Addresses.AllOn(h1, second))

	s.NotContains(s.reload(h1, one, 0, remove), "Warning")
	s.Await(s.Addresses.AllOn(h2, second))
	s.NotContains(s.reload(h2, one, 0, remove), "Warning")
	s.Nil(s.Store.Get(scene.LockKey(second)), "the lock")
	s.CLI.Succeed(h1, "status")
}

// TestReloadCommandJudgesTheHost makes a host worse off in each way.
func TestReloadCommandJudgesTheHost(t *testing.T) {
	t.Parallel()
	taken := scene.Addr(10, 77, 7, 32)
	s := reloading{scene.NewOf(t, scene.EveryAddress, scene.Addr(10, 77, 7, 31))}
	h1 := s.Servers[0]
	checked := func(program string) string {
		return fmt.Sprintf("check \"web\" {\ncommand = [%q]\nrise = 3\nfall = 3\n}\n", program) + scene.Block(s.VIP, scene.RequireWeb)
	}
	good := checked("true")
	s.start(h1, good)
	s.Await(s.OwnedBy(h1))

	out := s.reload(h1, checked("false"), 1)
	s.Contains(out, fmt.Sprintf("this host can no longer serve %s: check web", s.VIP))
	s.Contains(out, "no file was restored")
	s.Contains(s.reload(h1, checked("false"), 1), "can no longer serve", "a second run with the same file")
	s.reload(h1, good, 0)
	s.Contains(s.reload(h1, checked("false"), 0, "-force"), "Warning: this host can no longer serve")
	s.reload(h1, checked("false"), 0)
	s.reload(h1, good, 0)

	script := filepath.Join(h1.Dir, s.Name+"-notify")
	hook := fmt.Sprintf("hook \"mail\" {\non = [\"lost\"]\ncommand = [%q]\n}\n", script)
	s.Contains(s.reload(h1, good+hook, 1), `this host cannot run the hook "mail": `+script+" does not exist")
	s.Await(s.CLI.NoteSays(h1, `h1 cannot run a hook: "mail"`))
	s.CLI.Succeed(h1, "status")
	s.NoError(os.WriteFile(script, []byte("#!/bin/sh\n"), 0o755))
	s.Await(prints(s.Scene, h1, "cannot run", 0, "status"))

	s.IP(s.Observer, fmt.Sprintf("address add %s/32 dev eth0", taken))
	defer s.IP(s.Observer, fmt.Sprintf("address del %s/32 dev eth0", taken))
	for range 2 {
		s.Contains(s.reload(h1, good+scene.Block(taken), 1), "a machine that is no member has "+taken.String())
	}
	s.reload(h1, good, 0, "-remove="+taken.String())
	s.CLI.Succeed(h1, "status")
}

// TestReloadCommandKeepsTheLockOfConsulLock removes an address that another program serves.
func TestReloadCommandKeepsTheLockOfConsulLock(t *testing.T) {
	t.Parallel()
	other := scene.Addr(10, 77, 7, 42)
	s := reloading{scene.NewOf(t, scene.EveryAddress, scene.Addr(10, 77, 7, 41), other)}
	h1 := s.Servers[0]
	lock := s.StartConsulLock(s.Servers[1])
	defer lock.Release()
	s.Await(lock.Holds())
	s.start(h1, scene.Block(s.VIP)+scene.Block(other))
	s.Contains(s.reload(h1, scene.Block(other), 1), "which another program serves")
	s.NotContains(s.reload(h1, scene.Block(other), 0, "-remove="+s.VIP.String()), "Warning")
	s.Holds(lock.Holds())
}

// TestReloadCommandWithAPool adds a pool from which a service has asked for an address, and removes the pool again.
func TestReloadCommandWithAPool(t *testing.T) {
	t.Parallel()
	asked := scene.Addr(10, 77, 7, 52)
	s := reloading{scene.NewOf(t, scene.EveryAddress, scene.Addr(10, 77, 7, 51), asked)}
	h1 := s.Servers[0]
	s.start(h1, scene.Block(s.VIP))
	s.Services.Register(h1, "shop", "passing", scene.AddressTag(asked))
	pool := fmt.Sprintf("pool \"lan\" {\naddresses = [%q]\nservices = [%q]\n}\n", asked, s.Name+"-shop")
	s.Contains(s.reload(h1, scene.Block(s.VIP)+pool, 0), "+ "+asked.String())
	s.Await(s.Addresses.AllOn(h1, asked))
	s.Contains(s.reload(h1, scene.Block(s.VIP), 1), "add -remove="+asked.String())
	s.reload(h1, scene.Block(s.VIP), 0, "-remove="+asked.String())
	s.Nil(s.Store.Get(scene.LockKey(asked)), "the lock")
}

// TestReloadCommandLeavesAnAddressToAPool replaces a vip block by a pool, in which only a service that is not healthy asks for the address.
func TestReloadCommandLeavesAnAddressToAPool(t *testing.T) {
	t.Parallel()
	s := reloading{scene.NewOf(t, scene.EveryAddress, scene.Addr(10, 77, 7, 55))}
	h1 := s.Servers[0]
	pool := func(addresses string) string {
		return fmt.Sprintf("pool \"lan\" {\naddresses = [%q]\nservices = [%q]\n}\n", addresses, s.Name+"-shop")
	}
	s.Services.Register(h1, "shop", "critical", scene.AddressTag(s.VIP))
	s.start(h1, scene.Block(s.VIP)+pool("10.77.7.56"))
	s.Await(s.OwnedBy(h1))
	s.Await(prints(s.Scene, h1, scene.AddressTag(s.VIP), 1, "status")) // the agent has seen the tag, and ignores it
	s.Contains(s.reload(h1, pool("10.77.7.55-10.77.7.56"), 1), fmt.Sprintf("this host can no longer serve %s: its service is not healthy", s.VIP))
}

// TestReloadCommandUnderNomad gives the agent the variable by which Nomad marks a task.
func TestReloadCommandUnderNomad(t *testing.T) {
	t.Parallel()
	s := reloading{scene.New(t)}
	h1 := s.Servers[0]
	s.start(h1, scene.Block(s.VIP), "NOMAD_ALLOC_ID=a1")
	s.Contains(s.reload(h1, scene.Block(s.VIP, "priority = 7"), 1, "-force"), "consul-vip deploy")
	s.Holds(s.Store.MemberWith(h1, s.VIP, 100))
}

// TestReloadCommandWarnsOfALockThatRemains takes the permission to write the lock from the agent's token.
func TestReloadCommandWarnsOfALockThatRemains(t *testing.T) {
	t.Parallel()
	a := scene.NewAccess(t, scene.OwnLab(t, lab.ClusterConfig{Token: scene.ManagementToken}))
	s := reloading{a.Scene}
	h1, gone := s.Servers[0], scene.Addr(10, 77, 7, 61)
	s.Store.Put(scene.LockKey(gone), `{"state":"released","node":"h1"}`)
	_, token := a.Grant(fmt.Sprintf("%s\nkey %q { policy = \"read\" }\n", scene.HostPolicy(t, h1), s.Name+"/"+scene.LockKey(gone)))
	s.start(h1, scene.Block(s.VIP), scene.WithToken(token.SecretID).Env...)
	s.Regexp(`Warning: the lock of a removed address may remain.*write`, s.reload(h1, scene.Block(s.VIP), 0, "-remove="+gone.String()))
	s.NotNil(s.Store.Get(scene.LockKey(gone)))
}
