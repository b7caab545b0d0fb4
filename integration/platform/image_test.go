package platform

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestEmptyRoot runs the binary as the image of the Dockerfile holds it: with no
// other file than its configuration.
func TestEmptyRoot(t *testing.T) {
	s := scene.New(t)
	root := emptyRoot(s)
	s.NoError(os.WriteFile(filepath.Join(root, "consul-vip.hcl"), []byte(s.HCL(scene.Config{})), 0o644))
	h := s.Servers[0]
	s.StartAs(h, lab.Command{Args: []string{"chroot", root, "/consul-vip", "agent", "-config=/consul-vip.hcl"}})
	s.Await(s.OwnedBy(h))
}
