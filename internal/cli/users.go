//go:build linux

package cli

import (
	"errors"
	"fmt"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/cli/sandbox"
	child "github.com/consul-vip/consul-vip/internal/system/command"
)

// verifyUsers returns an error if this process cannot run a check or a hook as its user.
func verifyUsers(cfg *config.Config) error {
	for _, b := range cfg.Users() {
		switch err := child.VerifyUser(b.User); {
		case errors.Is(err, child.ErrNoPrivilege):
			return fmt.Errorf("%s: %w; remove the key user to run the program as the agent's user, "+
				"or run the agent as root, under systemd with this drop-in: %s", b.Block, err, sandbox.InstallDropIn())
		case err != nil:
			return fmt.Errorf("%s: %w; or remove the key user to run the program as root", b.Block, err)
		}
	}
	return nil
}
