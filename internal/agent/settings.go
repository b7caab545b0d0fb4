package agent

import (
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/report/drift"
)

// settings is the running configuration in the form in which others compare it.
type settings struct {
	shared, own drift.Settings // for the member key
	private     drift.Settings // for the socket
}

// publishSettings publishes a configuration that is about to be applied. The member key is written only if it changes.
func (a *agent) publishSettings(cfg *config.Config) {
	a.settings = settings{drift.Shared(cfg), drift.Own(cfg), drift.Private(cfg)}
	a.describe()
}
