package netif

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// batchWindow is how long the first refresh of a batch waits for others. The timers of
// many addresses fire at the same moment.
const batchWindow = time.Millisecond

// refresh is one call of [Address.Refresh] or [Address.Extend].
type refresh struct {
	address *Address
	seconds uint32

	removalsEnded uint64 // of the subnet, before the request

	// The results. Read them only after the batch has run.
	missing bool
	err     error
}

// Refresh extends the lifetime to end this long after now, in whole seconds rounded
// down. It reports restored if the address was missing, because it was removed or
// had expired, and is bound again. The error is ErrLifetime if the lifetime is out
// of range, and nothing has changed; ErrUnbound after Unbind; ErrNoInterface if the
// interface is gone.
//
// Beside other addresses, Refresh waits a millisecond so that concurrent calls share one write.
//
// Refresh does not check whose address it extends. If another program has bound the
// same address without a lifetime, Refresh gives it our tag and a lifetime. Watch
// reports that program's request as AddressForeign, and the caller must act on it.
func (a *Address) Refresh(lifetime time.Duration) (restored bool, err error) {
	return a.renew(lifetime, &a.host.refreshes, refreshAll)
}

// Extend is Refresh for an address that must not be added: if it is missing, Extend
// reports false and changes nothing. The kernel has no request that only extends, so
// Extend dumps first. It does add an address that is removed between the dump and the write.
func (a *Address) Extend(lifetime time.Duration) (extended bool, err error) {
	missing, err := a.renew(lifetime, &a.host.extensions, extendAll)
	return !missing && err == nil, err
}

// renew sets the lifetime in a batch of b. A batch locks mu of all its addresses. That cannot deadlock, because
// refreshing keeps an address in one batch at a time, and every other caller locks only one mu.
func (a *Address) renew(lifetime time.Duration, b *batcher[*refresh], run func([]*refresh)) (missing bool, err error) {
	seconds, err := inSeconds(lifetime)
	if err != nil {
		return false, fmt.Errorf("refresh %s: %w", a.prefix, err)
	}
	a.refreshing.Lock()
	defer a.refreshing.Unlock()
	r := &refresh{address: a, seconds: seconds}
	b.do(r, a.host.gatherRefreshes, run)
	return r.missing, r.err
}

// gatherRefreshes waits for the refreshes of other addresses, if there are any.
func (h *Host) gatherRefreshes() {
	if h.bound.Load() > 1 {
		time.Sleep(batchWindow)
	}
}

// refreshAll refreshes distinct addresses of one Host with one write. It locks them, so no other
// request for them runs meanwhile.
func refreshAll(all []*refresh) {
	requests, written := make([]request, 0, 2*len(all)), make([]*refresh, 0, len(all))
	for _, r := range all {
		a := r.address
		a.mu.Lock()
		defer a.mu.Unlock()
		r.err = a.checkBound("refresh")
		if r.err != nil {
			continue
		}
		// A replacing request does not tell whether there was an address to replace. An
		// exclusive one does: it fails if there was, and leaves that address unchanged.
		requests = append(requests, a.request(r.seconds, unix.NLM_F_CREATE|unix.NLM_F_EXCL), a.request(r.seconds, unix.NLM_F_CREATE|unix.NLM_F_REPLACE))
		r.removalsEnded = a.removals.ended.Load()
		written = append(written, r)
	}
	if len(written) == 0 {
		return
	}
	errs := written[0].address.host.commands.execute(requests...)
	for i, r := range written {
		a, exclusive, replaced := r.address, errs[2*i], errs[2*i+1]
		// One of our removals may have taken effect between the previous request and this one.
		a.removedByUs, a.removalsEnded = a.removals.begun.Load() > a.removalsEnded, r.removalsEnded
		if errors.Is(exclusive, unix.EEXIST) {
			r.err = bindError(a.index, a.prefix, replaced)
			continue
		}
		r.missing, r.err = exclusive == nil, bindError(a.index, a.prefix, exclusive)
	}
}

// extendAll is refreshAll for addresses that must not be added. They share one dump: the kernel cannot look up
// a single address, and a dump for each of thousands would take longer than their lifetime.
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
			requests, written = append(requests, a.request(r.seconds, unix.NLM_F_CREATE|unix.NLM_F_REPLACE)), append(written, r)
		}
	}
	if len(written) == 0 {
		return
	}
	for i, err := range host.commands.execute(requests...) {
		written[i].err = bindError(written[i].address.index, written[i].address.prefix, err)
	}
}
