package lab

import "errors"

// KillServers kills all servers, which begins an outage.
func (c *Cluster) KillServers() error { return c.eachServer((*ConsulAgent).Kill) }

// StartServers undoes KillServers. It does not wait for a leader.
func (c *Cluster) StartServers() error { return c.eachServer((*ConsulAgent).Start) }

func (c *Cluster) eachServer(do func(*ConsulAgent) error) (err error) {
	for _, server := range c.Servers {
		err = errors.Join(err, do(server))
	}
	return err
}
