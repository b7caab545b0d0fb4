// Package limits tests consul-vip with many addresses, with capped rates, and short of CPU,
// memory, descriptors or Consul's attention.
package limits

import (
	"testing"

	"github.com/consul-vip/consul-vip/integration/scene"
)

func TestMain(m *testing.M) { scene.Main(m) }
