package lab

import (
	"fmt"
	"path/filepath"
)

// devNomad is the configuration of a Nomad that writes only into a directory and contacts nothing outside
// its host. The second argument has more lines for the client block.
const devNomad = `
data_dir             = %q
disable_update_check = true
log_level            = "warn"
client {
  network_interface = "eth0"
  cpu_total_compute = 4000
  options = {
    "driver.allowlist"     = "raw_exec"
    "fingerprint.denylist" = "bridge,cni,env_aws,env_azure,env_digitalocean,env_gce,vault"
  }
  %s
}
consul {
  auto_advertise   = false
  server_auto_join = false
  client_auto_join = false
}
`

// NomadSettings returns the HCL that keeps a Nomad within a directory and within the lab. Client has more
// lines for its client block.
func NomadSettings(dataDir, client string) string { return fmt.Sprintf(devNomad, dataDir, client) }

// StartDevNomad starts a Nomad that is its own server, keeps no state and listens on the loopback interface.
// Client has more lines for its client block. It must run as the machine's root.
func (h *Host) StartDevNomad(bin, client string) (*Process, error) {
	file, err := h.WriteFile("nomad-dev.hcl", []byte(NomadSettings(filepath.Join(h.Dir, "nomad-"+newGroupName()), client)))
	if err != nil {
		return nil, err
	}
	return h.Start(Command{Args: []string{
		"unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
		"sh", "-e", "-c", inPrivate, "nomad", bin, "agent", "-dev", "-config=" + file,
	}})
}
