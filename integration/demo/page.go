package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// httpHCL makes an instance show its status page.
	httpHCL = `http { address = "` + httpAddress + `" }`
	// httpAddress is where each instance listens on its host.
	httpAddress = "127.0.0.1:9555"

	// moveInterval is how often the address moves while people look at the page.
	moveInterval = 10 * time.Second
)

// offerPage says how to see the status page.
func (d *demoLab) offerPage() {
	d.title("Every agent also has a status page: make demo PAGE=1 keeps the hosts running, and shows it")
}

// showPage shows the status page until somebody interrupts the demonstration. Meanwhile the
// address moves from host to host.
func (d *demoLab) showPage(ctx context.Context) error {
	forward, err := lab.NewForward(d.dialPage)
	if err != nil {
		return err
	}
	defer forward.Close()
	d.title("The status page is at http://%s until you press ctrl-C", forward.Address)
	for next := 0; ; next++ {
		select {
		case <-time.After(moveInterval):
		case <-ctx.Done():
			return lab.ErrEnded
		}
		to := d.Servers[next%len(d.Servers)]
		out, err := to.Run(ctx, lab.Command{Args: []string{d.ConsulVIP, "move", vip, "-to=" + to.Name}})
		if err != nil && ctx.Err() == nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		if ctx.Err() == nil {
			d.does("consul-vip move %s -to=%s", vip, to.Name)
		}
	}
}

// dialPage connects to the first instance that answers.
func (d *demoLab) dialPage(ctx context.Context) (net.Conn, error) {
	var errs error
	for _, h := range d.Servers {
		conn, err := h.Dial(ctx, "tcp", httpAddress)
		if err == nil {
			return conn, nil
		}
		errs = errors.Join(errs, err)
	}
	return nil, errs
}
