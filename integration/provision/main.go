// Command provision makes sure that the named programs, consul, nomad, traefik and prometheus, are
// there for the integration tests, and prints their paths. It looks for each in CONSUL_BIN,
// NOMAD_BIN and the like, in PATH (not for prometheus) and in its own cache, and builds
// or installs it if it is in none of them. A Nomad or Traefik that cannot be had is no error: the tests
// that need it say so.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/consul-vip/consul-vip/integration/lab"
)

func main() {
	os.Exit(lab.Main("provision", func(ctx context.Context) error { return provideAll(ctx, os.Args[1:]) }))
}

// provideAll provides the programs one after the other.
func provideAll(ctx context.Context, names []string) error {
	for _, name := range names {
		p := lab.Program(name)
		if p != lab.Consul && p != lab.Nomad && p != lab.Traefik && p != lab.Prometheus {
			return fmt.Errorf("%q is not consul, nomad, traefik or prometheus", name)
		}
		path, err := p.Provide(ctx, os.Stderr)
		switch {
		case errors.Is(err, lab.ErrNotFound):
			fmt.Fprintln(os.Stderr, err)
		case err != nil:
			return err
		default:
			fmt.Println(path)
		}
	}
	return nil
}
