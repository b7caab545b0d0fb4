// Package operator tests what an operator does and sees: the commands, reloads, the history,
// the metrics and the status page.
package operator

import (
	"testing"

	"github.com/consul-vip/consul-vip/integration/scene"
)

func TestMain(m *testing.M) { scene.Main(m) }
