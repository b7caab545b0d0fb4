package job

import "github.com/consul-vip/consul-vip/config"

// checkUsers refuses the key user in a container. The agent would not start on any client.
func (r *review) checkUsers(cfg *config.Config) {
	if r.Image == "" {
		return
	}
	for _, b := range cfg.Users() {
		r.refuse(b.Block, "Impossible user", "The job's container lacks the capabilities to change the user. "+
			"Remove the key user to run the program as the container's root, or omit -image to use raw_exec.")
	}
}
