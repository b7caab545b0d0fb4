package main

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// poolHCL is the part of the configuration that lets services ask for addresses.
	poolHCL = `pool "public" { addresses = ["10.77.0.110-10.77.0.150"] }`
	// asked is the address that the service asks for.
	asked = "10.77.0.110"
)

// ask registers a service with a tag on a host, and waits until the client reaches its address there.
func (d *demoLab) ask(ctx context.Context, h *lab.Host) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	d.title("A service asks for an address")
	client, err := d.Client.NewClient(netip.MustParseAddr(asked))
	if err != nil {
		return err
	}
	defer client.Stop()
	tag := "consul-vip.address=" + asked
	d.does("the configuration also has: %s", poolHCL)
	d.does("registering the service web on %s, with the tag %s", h.Name, tag)
	began := time.Now()
	if err := d.Cluster.Of(h).API.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "web", Tags: []string{tag}}); err != nil {
		return fmt.Errorf("registering the service: %w", err)
	}
	if err := lab.Await(ctx, func() error { return client.CheckAnsweredBy(h) }); err != nil {
		return err
	}
	d.sees("%s answered the client at %s after %s", h.Name, asked, ms(client.Report().Owned[0].First.Sub(began)))
	return nil
}
