package netif_test

import (
	"context"
	"log"
	"net/netip"
	"os"
	"os/signal"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/netif"
)

// The example keeps an address bound until the process is interrupted. If the process is killed
// instead, the kernel removes the address when its lifetime ends. It needs CAP_NET_ADMIN.
//
// Bind does not ask whether another host has the address. A lock does not settle that either, because the kernel of a
// killed holder has the address until its lifetime ends. So call Wire.Prove of the package announcer first.
func Example() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	host, err := netif.Open(netif.AnnounceTag, hclog.Default())
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()

	vip := netip.MustParsePrefix("192.0.2.100/32")
	ifi, err := host.Find(vip.Addr(), "") // the interface in the address's subnet
	if err != nil {
		log.Fatal(err)
	}
	const lifetime = 5 * time.Second
	address, err := host.Bind(ifi.Index, vip, lifetime)
	if err != nil {
		log.Fatal(err)
	}
	for {
		select {
		case <-time.After(time.Second):
			// If the address has expired during a pause, another host may have it now. Refresh would bind it again.
			extended, err := address.Extend(lifetime)
			if err != nil {
				log.Fatal(err)
			}
			if !extended {
				log.Fatal("the address is gone")
			}
		case <-ctx.Done():
			if err := address.Unbind(); err != nil {
				log.Fatal(err)
			}
			return
		}
	}
}
