package doctor

import (
	"github.com/consul-vip/consul-vip/internal/agent/saved"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

// readDataDir finds out whether the state can be saved. The running agent knows best, because it may have other mounts.
func (f *Facts) readDataDir() {
	switch {
	case f.Agent != nil:
		f.SaveFailed = f.Agent.SaveFailed
	case f.Config.DataDir != "" && f.Task == nil:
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
		Cost: "a restarted agent lacks the results of its checks, and serves no address during an outage of Consul",
		Fix:  "free some space, or make the directory writable for the agent; it tries again within a minute",
	}}
}
