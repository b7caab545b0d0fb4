package main

import (
	"os"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// peer is one of the compared programs, in one configuration.
type peer interface {
	// name is the program's name in the tables.
	name() string
	// needsConsul reports whether a failure of Consul can affect it.
	needsConsul() bool
	// killsAll reports whether SIGKILL goes to all its processes on the host, and not
	// to the daemon alone.
	killsAll() bool
	// restartSignal is the signal by which its unit for systemd ends it in a restart.
	restartSignal() os.Signal
	// elects reports whether the rank decides which host is the owner, so that all
	// hosts may start at once. Otherwise the host that starts first is the owner.
	elects() bool
	// command returns how to run it on a host, and writes its configuration. The rank
	// is 0 on the host that is to own the address, then 1 and 2.
	command(e *entry, h *lab.Host, rank int) (lab.Command, error)
	// ready returns an error unless the process is in the state that it must have
	// before the failure.
	ready(e *entry, p *lab.Process, rank int) error
}

var (
	standard    = consulVIP{}
	fewMisses   = consulVIP{hostCheck: "misses = 8"}                   // the manual's line for hosts that never pause
	quickCheck  = consulVIP{hostCheck: `interval = "5ms"  misses = 3`} // the shortest that the configuration allows
	keeping     = consulVIP{onOutage: "keep"}
	failingOver = consulVIP{onOutage: "failover"}
	overIPv6    = consulVIP{ipv6: true}
	tutorial    = consulVIP{onOutage: "failover", reset: true} // examples/traefik.hcl
	likeVRRP    = consulVIP{check: vrrpScript}

	defaultVRRP = keepalived{advert: time.Second}
	matchedVRRP = keepalived{advert: 60 * time.Millisecond} // notices a dead host as soon as fewMisses does
	fastestVRRP = keepalived{advert: 10 * time.Millisecond}
)

// peers are all of them, in the order of the tables.
var peers = []peer{standard, fewMisses, quickCheck, keeping, failingOver, overIPv6, tutorial, likeVRRP, defaultVRRP, matchedVRRP, fastestVRRP, consulLock{}}
