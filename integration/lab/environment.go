package lab

import (
	"os"
	"slices"
	"strings"

	_ "github.com/consul-vip/consul-vip/internal/testkit/cleanenv" // the lab has a Consul and a Nomad of its own
)

// inherited returns the variables of this process that the programs on the hosts get. This process may need the machine's
// proxy to download Consul, but no host can reach it.
func inherited() []string {
	return slices.DeleteFunc(os.Environ(), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return strings.HasSuffix(strings.ToLower(name), "_proxy")
	})
}
