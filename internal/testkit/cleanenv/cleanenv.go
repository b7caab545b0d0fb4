// Package cleanenv removes the variables by which an operator's shell names a real cluster, such as CONSUL_HTTP_ADDR, from
// the process that imports it. A test that inherited them would fail, or reach that cluster with the operator's token.
//
//	import _ "github.com/consul-vip/consul-vip/internal/testkit/cleanenv"
//
// The lab, the fixtures and the simulated Consul import it, so a test that uses one of them need not.
package cleanenv

import (
	"os"
	"regexp"
	"strings"
)

// settings matches the variables of consul-vip and of the programs that the tests run, and those that systemd gives a service.
var settings = regexp.MustCompile(`^(CONSUL|NOMAD|VAULT|TRAEFIK|PATRONI|DOCKER|WATCHDOG)_|^(NOTIFY_SOCKET|STATE_DIRECTORY|INVOCATION_ID)$`)

func init() {
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if settings.MatchString(name) && !strings.HasSuffix(name, "_BIN") { // CONSUL_BIN and the like are meant for the tests
			_ = os.Unsetenv(name) // it cannot fail on Linux
		}
	}
}
