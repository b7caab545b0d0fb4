// Package outage tests addresses while Consul is away, restarts or has no leader, with each
// on_outage.
package outage

import (
	"testing"

	"github.com/consul-vip/consul-vip/integration/scene"
)

func TestMain(m *testing.M) { scene.Main(m) }
