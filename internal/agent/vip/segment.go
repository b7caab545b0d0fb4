package vip

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/internal/report/peer"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// cappedReleased is how long the released frame of an owner that gives way may wait for max_arp_rate.
const cappedReleased = 2 * time.Second

// segment is the other hosts on the link, as far as they concern one address: who they are, and the frames for them.
type segment struct {
	config func() *config.VIP
	link   *link.Link
	log    hclog.Logger
	locks  Locks
	kernel Kernel
	capped bool // max_arp_rate is set

	announcements atomic.Uint64
}

// source returns this host's own address, from which it pings and probes other hosts. It is invalid if there is none, as on the link
// of an address with bind = false.
func (s *segment) source() netip.Addr {
	here, _ := s.link.State()
	return here.Identity.Source(s.config().Addr())
}

// witnesses returns the stations whose answers prove that this host is heard, except for a node.
func (s *segment) witnesses(without string) announcer.Witnesses {
	keys, _ := s.locks.State()
	here, _ := s.link.State()
	return here.Witnesses(keys, announcer.Of(s.config().Addr()), without)
}

// canJudge reports whether the silence of a member says anything about it: this host's link is no dead end, and another
// witness answers, if there is one.
func (s *segment) canJudge(ctx context.Context, node string) bool {
	source, w := s.source(), s.witnesses(node)
	if !source.IsValid() || s.link.DeadEnd(false) != nil {
		return false
	}
	return (len(w.Others) == 0 && !s.link.Wire.Met(w.Gateway.Addr)) || s.link.Wire.Hears(ctx, source, w)
}

// memberHost returns a member's host on the VIP's segment, or the zero Host if it has published none.
func (s *segment) memberHost(node string) announcer.Host {
	keys, _ := s.locks.State()
	here, _ := s.link.State()
	return here.Member(keys, node, announcer.Of(s.config().Addr()))
}

// hostsOf returns the hosts whose kernels may have the address. An owner without a description is looked up
// in its member key. If the record names this host, an unknown host takes its place: the record may come from
// a restored snapshot, and another node may have held the lock since.
func (s *segment) hostsOf(before []leasestate.Before) (hosts []announcer.Host) {
	for _, b := range before {
		h := peer.DecodeOwner(b.Owner).Station()
		if b.Owner == "" {
			h = s.memberHost(b.Node)
		}
		if len(h.MACs) > 0 {
			if own, err := s.kernel.Own(h.MACs[0]); own && err == nil {
				h = announcer.Host{}
			}
		}
		hosts = append(hosts, h)
	}
	return hosts
}

// ownerServes reports whether the owner in a record answers for the address. It is true if this host cannot probe.
func (s *segment) ownerServes(ctx context.Context, r leasestate.Record) bool {
	source, host := s.source(), peer.DecodeOwner(r.Owner).Station()
	answers := func() bool {
		return s.link.Wire.Answers(ctx, source, announcer.Host{Addr: s.config().Addr(), MACs: host.MACs})
	}
	return !source.IsValid() || answers() || (s.answersLate(ctx, host) && answers())
}

// answersLate reports whether a host that was heard lately answers for its own address, but slowly. Its answers to earlier
// requests have then arrived too, so the wire knows how long to wait for the next.
func (s *segment) answersLate(ctx context.Context, host announcer.Host) bool {
	const step = 10 * time.Millisecond
	began, station := time.Now(), announcer.Witnesses{Others: []announcer.Host{host}}
	lately := silence{hosts: station.Others, since: began.Add(-2 * rivalInterval)} // a keeper probes in each
	if !lately.heard(s.link.Wire) {
		return false
	}
	for !s.link.Wire.Flushed(ctx, s.source(), station, began) {
		if time.Since(began) > announcer.UnmeasuredSilence || !clock.Sleep(ctx, step) {
			return false
		}
	}
	return time.Since(began) > 2*step
}

// memberAnswers reports whether a member's host answers for its own address, or sends any other frame meanwhile. It is true
// if silence would prove nothing. Under max_arp_rate, the wait for a witness may leave no time to ask.
func (s *segment) memberAnswers(ctx context.Context, node string) bool {
	host := s.memberHost(node)
	meanwhile := silence{hosts: []announcer.Host{host}, since: time.Now()}
	return !s.canJudge(ctx, node) || ctx.Err() != nil || s.link.Wire.Answers(ctx, s.source(), host) || meanwhile.heard(s.link.Wire)
}

// measureLateSuccessor asks a successor whose ready is late, so that successorSilent knows how long its answers take. With
// thousands of addresses, ready is late as a rule. Call stop to join the goroutine.
func (s *segment) measureLateSuccessor(ctx context.Context, record leasestate.Record) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	asking.Go(func() {
		if source := s.source(); source.IsValid() && s.listTime() == 0 && clock.Sleep(ctx, readyTimeout/5) {
			s.link.Wire.Answers(ctx, source, s.memberHost(record.Node))
		}
	})
	return func() {
		cancel()
		asking.Wait()
	}
}

// successorSilent reports whether the successor has neither written the lock's record nor answers on the wire.
func (s *segment) successorSilent(ctx context.Context, record leasestate.Record) bool {
	keys, _ := s.locks.State()
	if keys == nil {
		return false
	}
	if r := keys.Locks[s.config().Addr().String()].Record; r.State == leasestate.RecordHeld && r.Node == record.Node {
		return false // a late watch may not even show the transfer
	}
	return s.canJudge(ctx, record.Node) && s.link.Wire.Unanswered(ctx, s.source(), s.memberHost(record.Node))
}

// successorMAC returns the successor's MAC on this segment, or nil if it has published none.
func (s *segment) successorMAC(record leasestate.Record) net.HardwareAddr {
	if h := s.memberHost(record.Node); len(h.MACs) > 0 {
		return h.MACs[0]
	}
	return nil
}

// readyNonce is the nonce that ready carries. An older successor, which publishes no description, sends none.
func (s *segment) readyNonce(record leasestate.Record) announcer.Nonce {
	if keys, _ := s.locks.State(); keys != nil && keys.Members[record.Node].Owner == "" {
		return announcer.Nonce{}
	}
	return peer.Nonce(record)
}

// listTime is added to the timeouts of a handover where there are thousands of keys. A successor lists all keys
// to learn of a transfer, and again to confirm the lock if the handover was queued.
func (s *segment) listTime() time.Duration {
	const perThousand, longest = 300 * time.Millisecond, 1500 * time.Millisecond
	keys, _ := s.locks.State()
	if keys == nil {
		return 0
	}
	return min(time.Duration(keys.Count/1000)*perThousand, longest)
}

func (s *segment) sendReady(ctx context.Context, owner net.HardwareAddr, n announcer.Nonce) {
	if err := s.link.Wire.SendReady(ctx, s.config().Addr(), owner, n); err != nil && ctx.Err() == nil {
		s.log.Warn("could not send ready", "error", err)
	}
}

// sendReleased sends the released frame, by unicast and by broadcast, so that the successor binds the address.
func (s *segment) sendReleased(successor net.HardwareAddr, n announcer.Nonce) {
	timeout := releasedTimeout + s.listTime()
	if s.capped {
		timeout += cappedReleased
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := s.link.Wire.SendReleased(ctx, s.config().Addr(), successor, n); err != nil {
		s.log.Warn("could not send released, the successor will probe", "error", err)
	}
}

// sendGaveWay sends released after an unbind, in answer to the ready of the lock's holder.
func (s *segment) sendGaveWay(keep string) {
	_, released := keepNonces(keep)
	s.sendReleased(nil, released)
}

// announce announces the address until ctx ends, as far as may allows. A receive from restart begins the schedule anew.
func (s *segment) announce(ctx context.Context, may func() bool, restart <-chan struct{}) error {
	return s.link.Wire.Announce(ctx, announcer.Announcement{
		Addr:        s.config().Addr(),
		Schedule:    func() announcer.Schedule { return announcer.Schedule(s.config().Announce) },
		MayAnnounce: may,
		Sent:        &s.announcements,
	}, restart)
}
