package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// outageVIP is the address that moves also without Consul.
	outageVIP = "10.77.0.101"
	outageHCL = `vip "` + outageVIP + `" { on_outage = "failover" }`

	// calmTime lets the instance that was started last learn of the members, and later all learn of the outage.
	calmTime = 2 * time.Second
)

// outage shows a failover without Consul, and Consul's return.
func (d *demoLab) outage(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*stepTimeout)
	defer cancel()
	d.title("Consul goes down, and then an owner loses power")
	d.does("the configuration also has: %s", outageHCL)
	addr := netip.MustParseAddr(outageVIP)
	client, err := d.Client.NewClient(addr)
	if err != nil {
		return err
	}
	stop := sync.OnceValue(client.Stop) // a running client does not yet count its last requests as lost
	defer stop()
	if err := lab.Sleep(ctx, calmTime); err != nil {
		return err
	}
	old, err := d.AwaitOwner(ctx, addr, client, nil)
	if err != nil {
		return err
	}
	d.does("killing all three Consul servers; %s goes on serving %s", old.Name, addr)
	if err := errors.Join(d.Cluster.KillServers(), lab.Sleep(ctx, calmTime), d.cutPower(old)); err != nil {
		return err
	}
	owner, err := d.AwaitOwner(ctx, addr, client, old)
	if err != nil {
		return err
	}
	if err := d.tell(stop(), old, owner); err != nil {
		return err
	}
	return d.restore(ctx, addr, old, owner)
}

// cutPower ends a host whose Consul server is down already.
func (d *demoLab) cutPower(h *lab.Host) error {
	d.does("%s loses power", h.Name)
	if err := errors.Join(h.Unplug("eth0"), d.instances[h].Kill()); err != nil {
		return err
	}
	bound, err := d.Bound()
	for addr := range bound { // as the end of its kernel does
		_ = h.RemoveAddress("eth0", netip.PrefixFrom(addr, addr.BitLen())) // it has only some of them
	}
	return err
}

// restore starts Consul and the dead host again, and waits until the host that serves has the lock.
func (d *demoLab) restore(ctx context.Context, addr netip.Addr, old, owner *lab.Host) error {
	client, err := d.Client.NewClient(addr)
	if err != nil {
		return err
	}
	stop := sync.OnceValue(client.Stop)
	defer stop()
	d.does("starting Consul and %s again", old.Name)
	if err := errors.Join(old.Plug("eth0"), d.Cluster.StartServers(), d.Cluster.WaitReady(ctx), d.start(ctx, old)); err != nil {
		return err
	}
	err = lab.Await(ctx, func() error {
		if state := d.instances[owner].States()[outageVIP]; state != "active" {
			return fmt.Errorf("consul-vip on %s is in the state %q", owner.Name, state)
		}
		return nil
	})
	if err != nil {
		return err
	}
	r := stop()
	d.sees("%s has the lock now; %d of %d requests were lost meanwhile", owner.Name, r.Lost, r.Sent)
	return nil
}
