// Package takeover tests how an address changes its owner: starts, stops, crashes, dead hosts,
// lost locks, conflicts, links and groups.
package takeover

import (
	"testing"

	"github.com/consul-vip/consul-vip/integration/scene"
)

func TestMain(m *testing.M) { scene.Main(m) }
