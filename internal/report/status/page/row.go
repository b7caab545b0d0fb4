package page

import (
	"encoding/hex"
	"hash/fnv"
	"html"
	"net/netip"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/report/status"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// shownMembers limits an address's listed members. A thousand rows must stay readable.
const shownMembers = 8

// row is what the row of an address shows.
type row struct {
	ID string // of the element
	Address
	More    int    // members that are not listed
	Here    string // its state on this host, or empty if it is not configured here
	Waiting string // why nobody serves it, as far as this host knows
	Failing string // what does not work although this host holds its lock
	Unpin   string // the command that ends its pin, or empty
}

// Order places the row among the others.
func (r row) Order() string {
	if r.Problem {
		return "0" + r.ID
	}
	return "1" + r.ID
}

// Told reports whether the note already contains a reason.
func (r row) Told(reason string) bool { return strings.Contains(r.Note, reason) }

// Pinned describes the pin, unless the note does.
func (r row) Pinned() string {
	text := "pinned to " + r.Pin
	switch {
	case r.Pin == "":
		return ""
	case r.Pin == "-":
		text = "pinned to nobody"
	}
	if r.Told(text) {
		return ""
	}
	return text
}

// rowsOf lists the addresses of the cluster and of this host. Only the latter are known before Consul answers.
func rowsOf(v *View) []row {
	here := make(map[string]*status.Address, len(v.Local.Addresses))
	for i := range v.Local.Addresses {
		here[v.Local.Addresses[i].VIP] = &v.Local.Addresses[i]
	}
	rows := make([]row, 0, max(len(v.Addresses), len(here)))
	for _, a := range v.Addresses {
		r := newRow(withLocal(a, here[a.VIP], v.Local), here[a.VIP])
		r.Unpin = unpinCommand(a, v.Local.Prefix)
		rows = append(rows, r)
		delete(here, a.VIP)
	}
	for _, a := range here {
		rows = append(rows, newRow(Address{VIP: a.VIP, Group: a.Group, Service: a.Service, State: a.Lock, Node: a.Owner, Note: a.Note}, a))
	}
	return rows
}

// unpinCommand returns the command that ends the pin of an address. Anybody may have written the name of a lock, so
// only a plain address gets into a command line.
func unpinCommand(a Address, prefix string) string {
	if addr, err := netip.ParseAddr(a.VIP); a.Pin == "" || err != nil || addr.Zone() != "" {
		return ""
	}
	if prefix != config.DefaultPrefix {
		return "consul-vip unpin -prefix=" + prefix + " " + a.VIP
	}
	return "consul-vip unpin " + a.VIP
}

// withLocal corrects what the keys say of an address where this host knows better. here may be nil.
func withLocal(a Address, here *status.Address, l *status.Snapshot) Address {
	switch {
	case here == nil:
	case here.Unlocked() != "":
		if a.Node != l.Node {
			a.Interface = ""
			a.MAC = ""
			a.Since = time.Time{}
		}
		a.State = "kept"
		a.Node = l.Node
		a.Note = here.Unlocked()
		a.Problem = true
	case a.Node == l.Node && !here.Serving && (outdated(l) || l.Consul.Session == ""):
		a.State = kv.StatusUnknown
		a.Node = ""
		a.Interface = ""
		a.MAC = ""
		a.Since = time.Time{}
		a.Note = "this host has unbound it, and cannot see whether another one serves it"
		a.Problem = true
	}
	return a
}

// newRow joins what the cluster and this host know of an address; here may be nil.
func newRow(a Address, here *status.Address) row {
	r := row{ID: idOf(a.VIP), Address: a}
	if here != nil {
		r.Here = here.State
		r.Waiting = here.Waiting
		r.Failing = here.Failing
		r.Problem = r.Problem || r.Waiting != "" || r.Failing != ""
	}
	r.More = max(len(a.Members)-shownMembers, 0)
	if r.More > 0 {
		var able, others []Member
		for _, m := range a.Members {
			if m.Drained || m.Unfit != "" || m.Ineligible != "" {
				others = append(others, m)
			} else {
				able = append(able, m)
			}
		}
		r.Members = append(able, others...)[:shownMembers]
	}
	return r
}

// idOf returns a row ID that sorts as the address does: IPv4, then IPv6, then other names.
func idOf(vip string) string {
	addr, err := netip.ParseAddr(vip)
	switch {
	case err != nil || addr.String() != vip || addr.Zone() != "":
		sum := fnv.New128a()
		_, _ = sum.Write([]byte(vip)) // never fails
		return "x" + hex.EncodeToString(sum.Sum(nil))
	case addr.Is4():
		return "v4-" + hex.EncodeToString(addr.AsSlice())
	}
	return "v6-" + hex.EncodeToString(addr.AsSlice())
}

// matches reports whether a row's text contains all the lower-case words. page.js does the same.
func matches(row string, words []string) bool {
	if len(words) == 0 {
		return true
	}
	var text strings.Builder
	for row != "" {
		before, rest, _ := strings.Cut(row, "<")
		text.WriteString(before)
		_, row, _ = strings.Cut(rest, ">") // in a text or an attribute both are escaped
	}
	content := strings.ToLower(html.UnescapeString(text.String()))
	for _, word := range words {
		if !strings.Contains(content, word) {
			return false
		}
	}
	return true
}
