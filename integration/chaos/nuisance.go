package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// nuisance is a defect that lasts for a whole run. It excuses nothing.
type nuisance string

const (
	deadGateway  nuisance = "dead-gateway"  // it has answered once
	formerMember nuisance = "former-member" // a fourth host had an address, and died
	refusals     nuisance = "refusals"      // the Consul agents refuse a request now and then
	foreignTag   nuisance = "foreign-tag"   // a service asks for an address that a stranger has
)

const (
	// refusedPercent makes a refusal about every ten seconds on each host.
	refusedPercent = 2
	// frontPort is where the refusals come from.
	frontPort = 8499
	// strangersVIP is the number of the stranger's address, beyond those that are watched.
	strangersVIP = vips
)

// nuisances are those of a run.
type nuisances []nuisance

// nuisancesOf returns all that a layout can have. Servers on the hosts have no gateway, and a fourth one would
// change the quorum.
func nuisancesOf(w lab.World) nuisances {
	if w == lab.Clients {
		return nuisances{deadGateway, formerMember, refusals, foreignTag}
	}
	return nuisances{refusals, foreignTag}
}

// parseNuisances reads the value of -nuisances. Without one, the seed draws each with a chance of a half.
func parseNuisances(text string, w lab.World, seed uint64) (found nuisances, err error) {
	switch text {
	case "":
		r := rand.New(rand.NewPCG(seed, 1))
		return slices.DeleteFunc(nuisancesOf(w), func(nuisance) bool { return r.IntN(2) == 0 }), nil
	case "none":
		return nil, nil
	}
	for name := range strings.SplitSeq(text, ",") {
		if !slices.Contains(nuisancesOf(w), nuisance(name)) {
			return nil, fmt.Errorf("the world %s has no nuisance %q, but %s", w, name, nuisancesOf(w))
		}
		found = append(found, nuisance(name))
	}
	return found, nil
}

// String returns the value of -nuisances.
func (ns nuisances) String() string {
	if len(ns) == 0 {
		return "none"
	}
	var names []string
	for _, n := range ns {
		names = append(names, string(n))
	}
	return strings.Join(names, ",")
}

func (o options) has(n nuisance) bool { return slices.Contains(o.nuisances, n) }

// refuse puts a front between a node's instance and its Consul agent.
func (l *chaosLab) refuse(n *node) error {
	front, err := n.NewFront(frontPort)
	if err != nil {
		return err
	}
	l.fronts = append(l.fronts, front)
	front.Fail(refusedPercent)
	n.command.Env = append(n.command.Env, "CONSUL_HTTP_ADDR="+front.Address)
	return nil
}

// tagStrangersAddress gives the stranger an address of a pool, and lets a service on every host ask for it.
func (l *chaosLab) tagStrangersAddress(ctx context.Context) error {
	vip := vipOf(strangersVIP)
	err := l.foreign.host.AddAddress(serviceInterface, netip.PrefixFrom(vip, vip.BitLen()))
	for _, n := range l.nodes {
		err = errors.Join(err, register(ctx, n.consul, strangersVIP))
	}
	return err
}

// joinAndDie lets the fourth host become a member and take an address, and then ends it for good.
func (l *chaosLab) joinAndDie(ctx context.Context, violated reportViolation) error {
	n, vip := l.fourth, vipOf(vips-1)
	if err := errors.Join(l.supervise(n, violated), l.putKey(ctx, keys.Pin(vip), n.Name)); err != nil {
		return err
	}
	err := lab.Await(ctx, func() error {
		bound, err := l.bound()
		if err == nil && !slices.Contains(bound[vip], n.Name) {
			err = fmt.Errorf("%s has not taken %s", n.Name, vip)
		}
		return err
	})
	err = errors.Join(err, l.deleteKey(ctx, keys.Pin(vip)))
	for _, harm := range []*refcount{n.linkDown, n.unplugged, n.consulDown, n.halted} {
		err = errors.Join(err, harm.acquire())
	}
	l.removeAddresses(n)
	l.Cluster.Agents = l.Cluster.Agents[:hosts] // nobody waits for it
	return err
}

// annoy starts the nuisances that need a settled cluster.
func (r *run) annoy(ctx context.Context) error {
	if r.has(formerMember) {
		r.journal.note("FAULT", "%s joins and dies", r.lab.fourth.Name)
		limited, cancel := context.WithTimeout(ctx, settleLimit+r.slower())
		defer cancel()
		r.grace.extend(time.Now(), settleLimit)
		if err := errors.Join(r.lab.joinAndDie(limited, r.violated), r.settle(ctx)); err != nil {
			return err
		}
	}
	if r.has(foreignTag) {
		if err := r.lab.tagStrangersAddress(ctx); err != nil {
			return err
		}
	}
	if r.has(deadGateway) {
		return r.lab.Gateway.Unplug(serviceInterface)
	}
	return nil
}
