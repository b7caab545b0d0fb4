package main

import (
	"context"
	"slices"
	"syscall"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/integration/lab"
)

// serviceCheck is how a peer checks the web server.
type serviceCheck struct {
	interval, timeout time.Duration
	rise, fall        int
	script            bool // it runs curl
}

var (
	// defaultCheck stands for a block without any timing. The interval only tells when the server must fail.
	defaultCheck = serviceCheck{interval: config.DefaultCheckInterval}
	// vrrpScript has the defaults of keepalived's vrrp_script.
	vrrpScript = serviceCheck{interval: time.Second, timeout: time.Second, rise: 1, fall: 1, script: true}
)

// checkingPeer is a peer that can check a service.
type checkingPeer interface {
	peer
	serviceCheck() serviceCheck
}

var (
	servicePeers = []peer{standard, failingOver, defaultVRRP, fastestVRRP, likeVRRP}

	// serviceScenarios are the failures of the web server behind the address. Each peer runs alone, because the
	// time of the failure depends on its checks.
	serviceScenarios = []scenario{
		{name: serviceCrash, watch: shortWatch, service: true, cause: signalService(syscall.SIGKILL)},
		{name: "service hangs", watch: shortWatch, service: true, cause: signalService(syscall.SIGSTOP)},
	}
)

// signalService returns a failure in which the owner's web server gets a signal.
func signalService(sig syscall.Signal) func(context.Context, *trial) (undo, error) {
	return func(ctx context.Context, t *trial) (undo, error) {
		e := t.entries[0]
		server, interval := e.servers[0], e.peer.(checkingPeer).serviceCheck().interval
		checked, err := server.lastChecked()
		if err != nil {
			return nil, err
		}
		if err := lab.Sleep(ctx, untilPhase(time.Since(checked), interval, t.repetition, t.n)); err != nil {
			return nil, err
		}
		if err := t.checkRole(); err != nil {
			return nil, err
		}
		return nil, t.fail(func() error { return server.Signal(sig) })
	}
}

// untilPhase returns how long a failure must wait, so that n repetitions in a row fall evenly between two checks.
// After a fixed wait, the time that a program needs to start would decide how soon its next check comes.
func untilPhase(sinceCheck, interval time.Duration, repetition, n int) time.Duration {
	step := interval / time.Duration(n)
	phase := time.Duration(repetition%n)*step + step/2
	return (phase + interval - sinceCheck%interval) % interval
}

// servicePlan returns an item for each failure of the service that the command line names.
func (o options) servicePlan() (plan []item) {
	for _, sc := range serviceScenarios {
		var trials [][]peer
		for _, p := range servicePeers {
			if o.wants(serviceSection) && o.selects(p, sc.name) {
				trials = append(trials, slices.Repeat([][]peer{{p}}, o.n)...)
			}
		}
		if len(trials) > 0 {
			plan = append(plan, item{sc, trials})
		}
	}
	return plan
}

// measureService runs the failures side by side, because they mostly wait for a check.
func (b *bench) measureService(ctx context.Context) results {
	return b.runItems(ctx, nil, b.servicePlan())
}

// serviceSection returns the section on the failures of the service.
func (f findings) serviceSection() string {
	return below(serviceSection.heading()+serviceText, grid(serviceScenarios, servicePeers, f.service.cell))
}

const serviceText = `
A figure is the time in which a client gets no page from nginx, in milliseconds. Most of it passes until
[the check](../guides/services.md) fails. The first two columns have an ` + "`http`" + ` check with the defaults, which asks once a second.
` + "The last three run `curl` with the defaults of `vrrp_script`" + `: once a second, and one failure counts.

`
