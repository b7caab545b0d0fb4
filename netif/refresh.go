package netif

import (
	"cmp"
	"errors"
	"slices"

	"golang.org/x/sys/unix"
)

// refresh is one call of [Address.Refresh] or [Address.Extend].
type refresh struct {
	address *Address
	seconds uint32

	removalsEnded uint64 // how many of our removals in the address's subnet had ended before this refresh was sent

	// missing and err are the results. Read them only after the batch has run.
	missing bool
	err     error
}

// refreshAll refreshes distinct addresses of one Host with one write. It locks the addresses, so that no other request for them
// runs meanwhile.
func refreshAll(all []*refresh) {
	requests := make([]request, 0, 2*len(all))
	written := make([]*refresh, 0, len(all))
	for _, r := range all {
		a := r.address
		a.mu.Lock()
		defer a.mu.Unlock()
		r.err = a.checkBound("refresh")
		if r.err != nil {
			continue
		}
		// Two requests are sent, because a request with NLM_F_REPLACE does not tell whether the address was missing. The request
		// with NLM_F_EXCL before it does: it adds a missing address, and fails without a change if the address exists.
		requests = append(requests, a.request(r.seconds, unix.NLM_F_CREATE|unix.NLM_F_EXCL), a.request(r.seconds, unix.NLM_F_CREATE|unix.NLM_F_REPLACE))
		r.removalsEnded = a.removals.ended.Load()
		written = append(written, r)
	}
	if len(written) == 0 {
		return
	}
	errs := written[0].address.host.commands.execute(requests...)
	for i, r := range written {
		a := r.address
		exclusive := errs[2*i]
		replaced := errs[2*i+1]
		// If one of the Host's removals of addresses in this subnet had not ended before the previous Bind or Refresh, or began
		// later, the kernel may have removed this address along with the other address.
		a.removedByUs, a.removalsEnded = a.removals.begun.Load() > a.removalsEnded, r.removalsEnded
		if errors.Is(exclusive, unix.EEXIST) {
			r.err = bindError(a.index, a.prefix, replaced)
			continue
		}
		r.missing = exclusive == nil
		r.err = bindError(a.index, a.prefix, exclusive)
	}
}

// extendAll is refreshAll for addresses that must not be added. They share one dump, because the kernel cannot look up a single
// address, and a dump for each of thousands of addresses would take longer than their lifetime.
func extendAll(all []*refresh) {
	for _, r := range all {
		r.address.mu.Lock()
		defer r.address.mu.Unlock()
	}
	host := all[0].address.host
	listed, err := host.addresses()
	var requests []request
	var written []*refresh
	for _, r := range all {
		a := r.address
		r.err = cmp.Or(a.checkBound("extend"), err)
		if r.err != nil {
			continue
		}
		r.missing = !slices.ContainsFunc(listed, func(f address) bool { return f.prefix == a.prefix && f.index == a.index })
		if !r.missing {
			requests = append(requests, a.request(r.seconds, unix.NLM_F_CREATE|unix.NLM_F_REPLACE))
			written = append(written, r)
		}
	}
	if len(written) == 0 {
		return
	}
	for i, err := range host.commands.execute(requests...) {
		written[i].err = bindError(written[i].address.index, written[i].address.prefix, err)
	}
}
