package integration

import (
	"os"
	"strings"
	"syscall"
	"testing"
)

// TestReloadPastLimits reloads configurations that exceed each limit. The agent keeps its address
// and its settings, and a later reload still works.
func TestReloadPastLimits(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	p := s.startOn(config{}, s.Servers[0])[0]
	tenure, index := s.tenure(p), s.index(s.vip)
	nested := func(n int, open, end string) string { return strings.Repeat(open, n) + "7" + strings.Repeat(end, n) }
	withPriority := func(expr string) string { return s.configure(p.Host, s.hcl(config{vip: "priority = " + expr})) }
	refusals := 0
	reloadFails := func(says string) {
		const refused = "configuration not reloaded, nothing has changed"
		s.signal(p, syscall.SIGHUP)
		refusals++
		s.await(logs(p, refused, refusals))
		s.Contains(strings.Join(strings.Fields(logged(p, refused)[refusals-1].Get("error")), " "), says)
	}
	withPriority(nested(100_000, "(", ")"))
	reloadFails("nesting limit")
	withPriority(nested(9, "[for a in [0,1,2,3,4,5,6,7,8,9] : ", "][0]"))
	reloadFails("evaluation limit")
	withPriority(`"${1e99999999}s"`)
	reloadFails("limit of 400 digits")
	file := withPriority("7")
	s.NoError(os.Truncate(file, 100<<20))
	reloadFails("size limit")
	s.NoError(os.Remove(file))
	s.NoError(syscall.Mkfifo(file, 0o600))
	reloadFails("no program writes to this named pipe")
	s.NoError(os.Remove(file))

	s.await(s.memberWith(p.Host, s.vip, 100))
	s.Equal(index, s.index(s.vip), "the lock was written to")
	s.holds(logs(p, "configuration reloaded", 0))
	tenure.unbroken()

	withPriority("7")
	s.signal(p, syscall.SIGHUP)
	s.await(s.memberWith(p.Host, s.vip, 7))
	s.seen(p.Host)
}

// TestKeysTypedByHand writes keys that have no effect. The status says what to write instead.
func TestKeysTypedByHand(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	h1 := s.startOn(config{}, s.Servers[0])[0].Host
	s.await(s.ownedBy(h1))
	s.put(s.vip.String()+"/PIN", "-")
	s.put(".drain/"+strings.ToUpper(h1.Name), "")
	s.shows(h1, "held", h1.Name, "has no effect: write "+s.name+"/"+s.vip.String()+"/pin")
	s.shows(h1, "held", h1.Name, "has no effect: write "+s.name+"/.drain/"+h1.Name)
}
