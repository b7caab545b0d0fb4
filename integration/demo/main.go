// Command demo shows consul-vip at work: three hosts in network namespaces, a real
// Consul cluster, and a client that sends a request to the floating address every
// millisecond while the address's owner is stopped, then killed, and then meets a
// forged claim. Then a service asks for an address of its own. At the end Consul goes down,
// an owner loses power, and another host serves all the same.
//
// With -page it then shows the status page of the hosts, until it is interrupted.
//
// It exits with 0 if the client saw what it should see, with 1 if not, and with 130
// if it was interrupted before that.
package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"os"

	"github.com/consul-vip/consul-vip/integration/lab"
)

func main() {
	bin := flag.String("bin", lab.Binary(), "the consul-vip `binary` to show (default: built now, as bin/consul-vip)")
	picture := flag.String("record", "", "write a recording of it to this `file`, an animated SVG")
	page := flag.Bool("page", false, "then show the status page, until ctrl-C")
	flag.Parse()
	os.Exit(lab.Main("demo", func(ctx context.Context) error { return run(ctx, *bin, *picture, *page) }))
}

func run(ctx context.Context, bin, picture string, page bool) (err error) {
	p, err := lab.Prepare(ctx, bin, os.Stderr)
	if err != nil {
		return err
	}
	recording := newRecording()
	d, err := newDemoLab(ctx, p, io.MultiWriter(os.Stdout, recording))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	if err := d.play(ctx); err != nil {
		return err
	}
	if page {
		return d.showPage(ctx)
	}
	d.offerPage()
	if picture == "" {
		return nil
	}
	svg, err := recording.draw()
	if err != nil {
		return err
	}
	return os.WriteFile(picture, svg, 0o644)
}
