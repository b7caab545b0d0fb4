package doctor

import (
	"slices"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/saved"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

// readDataDir finds out whether the state can be saved. The running agent knows best, because it may have other mounts.
func (f *Facts) readDataDir() {
	switch {
	case f.Agent != nil:
		f.SaveFailed = f.Agent.SaveFailed
	case f.Config.DataDir != "" && slices.ContainsFunc(f.Config.VIPs, func(v config.VIP) bool { return v.KeepOnOutage }):
		f.SaveFailed = printable.Error(saved.Directory(f.Config.DataDir).Check())
	}
}

// dataDir finds a data_dir that cannot be written.
func dataDir(f *Facts) []Finding {
	if f.SaveFailed == "" {
		return nil
	}
	return []Finding{{
		Status: Problem, Found: "the agent cannot save its state in data_dir: " + f.SaveFailed,
		Cost: "after a restart during an outage of Consul, this host serves no address",
		Fix:  "free some space, or make the directory writable for the agent; it tries again within a minute",
	}}
}
