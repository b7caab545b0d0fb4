package agent

import (
	"context"
	"math"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/httpserver"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/localstatus"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/telemetry"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/telemetry/page"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/clock"
	"github.com/consul-vip/consul-vip/internal/failurelog"
	"github.com/consul-vip/consul-vip/lease/consul"
)

// httpLimits is what clients of an http block may cost. A thousand addresses are an answer of
// a megabyte. The page's event streams extend their own deadline. Idle connections must not keep
// others out for long.
var httpLimits = httpserver.Limits{
	Connections: 128, HeaderBytes: 8 << 10, Read: 5 * time.Second, Write: 10 * time.Second, Idle: 5 * time.Second,
}

// limitsFor are the limits of each of so many endpoints. Their clients together may take a quarter
// of the descriptors that the process may open: the addresses need the others.
func limitsFor(endpoints int, descriptors uint64) httpserver.Limits {
	limits := httpLimits
	limits.Connections = int(max(1, min(uint64(limits.Connections), descriptors/4/uint64(endpoints))))
	return limits
}

// descriptors is how many files, sockets and the like this process may open.
func descriptors() uint64 {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxInt // unknown, so there is no reason to allow less
	}
	return limit.Cur
}

// listenRetry is the pause after this host could not listen: the address may belong to an
// interface that comes later.
const listenRetry = 2 * time.Second

// listenHTTP listens at an endpoint.
func listenHTTP(ctx context.Context, e config.Endpoint) (net.Listener, error) {
	if e.Network == "unix" {
		return localstatus.Listen(ctx, e.Address)
	}
	return new(net.ListenConfig).Listen(ctx, e.Network, e.Address)
}

// startHTTP starts to listen at all endpoints of the configuration.
func (a *agent) startHTTP(o Options) {
	if len(o.Config.HTTP) == 0 {
		return
	}
	s := shown{statusOf{a, o.Version}, &clusterView{locks: a.keeper, holders: o.Holders}}
	mux := http.NewServeMux()
	telemetry.Register(mux, s, a.metrics, a.loops)
	page.New(s, a.log.Named("page")).Register(mux)
	limits := limitsFor(len(o.Config.HTTP), descriptors())
	for _, e := range o.Config.HTTP {
		a.runInBackground(a.backgroundCtx, func(ctx context.Context) error { a.serveHTTP(ctx, e, mux, limits); return nil })
	}
}

// serveHTTP answers requests at an endpoint until ctx ends. The agent works without it, so a
// failure is only logged.
func (a *agent) serveHTTP(ctx context.Context, e config.Endpoint, h http.Handler, limits httpserver.Limits) {
	log := a.log.Named("http").With("address", e.String())
	failures := failurelog.New(log, "listening for HTTP requests")
	for ctx.Err() == nil {
		l, err := a.local.listenHTTP(ctx, e)
		if err == nil {
			failures.Record(nil)
			log.Info("answering HTTP requests")
			err = httpserver.Serve(ctx, l, h, limits, log)
		}
		if ctx.Err() == nil {
			failures.Record(err)
			clock.Sleep(ctx, listenRetry)
		}
	}
}

// metricsTag marks a service whose metrics other hosts can read.
const metricsTag = "metrics"

// advertised returns where others find this instance, for Consul's catalog: its first TCP
// endpoint that other hosts can reach, else the first.
func advertised(endpoints []config.Endpoint) (found consul.Endpoint) {
	for _, e := range endpoints {
		host, port, err := net.SplitHostPort(e.Address)
		if e.Network != "tcp" || err != nil {
			continue
		}
		number, _ := strconv.Atoi(port) // the configuration is checked
		addr, _ := netip.ParseAddr(host)
		if addr.IsUnspecified() {
			host = "" // the node's
		}
		switch {
		case !addr.IsLoopback():
			return consul.Endpoint{Address: host, Port: number, Tags: []string{metricsTag}}
		case found.Port == 0:
			found = consul.Endpoint{Address: host, Port: number}
		}
	}
	return found
}
