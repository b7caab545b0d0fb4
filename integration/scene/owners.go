package scene

import (
	"errors"
	"fmt"
	"slices"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// OwnedBy is met when this host alone has the address, according to the client, to
// Consul's KV and to "ip address", and its takeover is over.
func (s *Scene) OwnedBy(h *lab.Host) Condition {
	return Expect(fmt.Sprintf("%s to own %s", h.Name, s.VIP), func() error {
		if by := s.Pinger.AnsweredBy(); by != h.Name {
			return fmt.Errorf("the client answered by %q", by)
		}
		pair, r, err := s.Store.Lock(s.VIP)
		if err != nil {
			return err
		}
		if !r.Settled() || r.Node != h.Name || pair.Session == "" {
			return fmt.Errorf("the record %s with session %q", pair.Value, pair.Session)
		}
		return s.Addresses.AllOn(h, s.VIP).Seen()
	})
}

// Owns requires that a host has the address now, and waits until the client and Consul agree. On
// a busy machine, the client may not have run for a moment.
func (s *Scene) Owns(h *lab.Host) {
	s.T.Helper()
	s.Holds(s.Addresses.AllOn(h, s.VIP))
	s.Await(s.OwnedBy(h))
}

// Owner waits until a host owns the address and returns it.
func (s *Scene) Owner() *lab.Host {
	s.T.Helper()
	return s.TakenOver(nil)
}

// TakenOver waits until a host other than old owns the address and returns it.
// It takes the timeouts of Consul and of the previous owner into account.
func (s *Scene) TakenOver(old *lab.Host) (owner *lab.Host) {
	s.T.Helper()
	expected := fmt.Sprintf("a host to own %s", s.VIP)
	if old != nil {
		expected = fmt.Sprintf("a host other than %s to own %s", old.Name, s.VIP)
	}
	s.AwaitWithin(2*Soon, Expect(expected, func() error {
		_, r, err := s.Store.Lock(s.VIP)
		if err != nil {
			return err
		}
		owner = s.HostNamed(r.Node)
		if owner == nil || owner == old {
			return fmt.Errorf("the record of %q in state %q", r.Node, r.State)
		}
		return s.OwnedBy(owner).Seen()
	}))
	return owner
}

// OwnedAnew waits until a host owns the address under another session than the one
// given. It may be the same host, if its instance was started again in the meantime.
func (s *Scene) OwnedAnew(session string) {
	s.T.Helper()
	s.AwaitWithin(2*Soon, Expect(fmt.Sprintf("a host to own %s under another session", s.VIP), func() error {
		pair, r, err := s.Store.Lock(s.VIP)
		if err != nil {
			return err
		}
		owner := s.HostNamed(r.Node)
		if owner == nil || pair.Session == session {
			return fmt.Errorf("the record of %q in state %q", r.Node, r.State)
		}
		return s.OwnedBy(owner).Seen()
	}))
}

// Settled waits until every address is bound on one host and its record says so.
func (s *Scene) Settled() {
	s.T.Helper()
	s.AwaitWithin(2*Soon, Expect("every address on the one host that its record names", func() error {
		bound, err := s.Addresses.Bound()
		if err != nil {
			return err
		}
		for _, vip := range s.VIPs {
			if _, r, err := s.Store.Lock(vip); err != nil || !r.Settled() || !slices.Equal(Names(bound[vip]), []string{r.Node}) {
				return errors.Join(err, fmt.Errorf("%s on %v with the record %+v", vip, Names(bound[vip]), r))
			}
		}
		return nil
	}))
}

// AnsweredBy is met when a host answers the client and has the address.
func (s *Scene) AnsweredBy(h *lab.Host) Condition {
	return Expect(h.Name+" to serve the address", func() error {
		if bound, err := s.Addresses.Bound(); err != nil || len(bound[s.VIP]) != 1 || bound[s.VIP][0] != h {
			return fmt.Errorf("bound: %v %w", Names(bound[s.VIP]), err)
		}
		return s.Pinger.CheckAnsweredBy(h)
	})
}

// ServesAll is met when one host has all addresses and answers the client, whatever Consul says.
func (s *Scene) ServesAll(h *lab.Host) Condition {
	return Expect(h.Name+" to serve", func() error {
		if err := s.Pinger.CheckAnsweredBy(h); err != nil {
			return err
		}
		return s.Addresses.AllOn(h, s.VIPs...).Seen()
	})
}
