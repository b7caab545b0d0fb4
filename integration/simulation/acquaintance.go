package simulation

import (
	"bytes"
	"io"
	"net/http"
	"net/netip"
	"sync"
)

// acquaintances are the hosts whose member keys a process has read. Behind a switch that drops broadcast probes, it can ask no
// other host. They are safe for concurrent use.
type acquaintances struct {
	mu     sync.Mutex     // guards all following fields
	saved  []byte         // the file that the process has read
	listed map[*host]bool // by Consul, whose first list replaces the file; nil until then
}

func (a *acquaintances) noteFile(file []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.saved = file
}

// noteAnswer notes the member keys in an answer of Consul, if that lists all keys and the switch makes it matter.
func (a *acquaintances) noteAnswer(c *cluster, r *http.Request, answer *http.Response) {
	lists := r.URL.Path == "/v1/kv/"+c.keys.Folder() && r.URL.Query().Has("recurse")
	if !c.net.segment.suppression.dropsBroadcastProbes() || !lists || answer.StatusCode != http.StatusOK {
		return
	}
	list, _ := io.ReadAll(answer.Body) // it is in memory
	answer.Body = io.NopCloser(bytes.NewReader(list))
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.listed == nil {
		a.listed = map[*host]bool{}
	}
	for _, h := range c.hosts {
		a.listed[h] = a.listed[h] || h.isNamedIn(list)
	}
}

// lack reports whether the process has never read a host's member key.
func (a *acquaintances) lack(h *host) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.listed == nil {
		return !h.isNamedIn(a.saved)
	}
	return !a.listed[h]
}

func (h *host) isNamedIn(keys []byte) bool {
	return bytes.Contains(keys, []byte(h.cluster.keys.Member(h.name)))
}

// excuseUnknownMember grants an excuse to two owners, if the one that has just bound the address could not ask the other one. With
// keep, the lock's record names every owner unless it was erased. Call it with the network's mutex held.
func (c *cluster) excuseUnknownMember(addr netip.Addr, binder, other *host) {
	if !c.net.segment.suppression.dropsBroadcastProbes() {
		return
	}
	v, erased := c.vipOf(addr), c.ledger.custodyOf(c.lockOf(addr)).erased
	unrecorded := v.OnOutage.FailsOver() || v.OnOutage.Keeps() && erased > other.kernel.addresses[addr].added
	if p := binder.latest.Load(); unrecorded && p != nil && other != c.gone && p.acquaintances.lack(other) {
		c.net.grant(unknownMember, grant{host: binder.name, addr: addr})()
	}
}
