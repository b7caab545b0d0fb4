// Package services tests addresses that follow a service: checks, hooks, pools, Patroni, and
// the reset of connections.
package services

import (
	"testing"

	"github.com/consul-vip/consul-vip/integration/scene"
)

func TestMain(m *testing.M) { scene.Main(m) }
