package doctor

import (
	"context"
	"os"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/lease/consul"
)

// Warn logs what the checks find wrong at an agent's start: about the host at once, and about Consul as soon as
// known returns its settings, unless ctx ends first. It sends no request and no frame. files are the paths of cfg.
func Warn(ctx context.Context, cfg *config.Config, files []string, known func() (*consul.Agent, <-chan struct{}), log hclog.Logger) {
	f := &Facts{Config: cfg}
	if os.Getenv("NOMAD_TASK_DIR") != "/local" { // a container does not see the directories that protect its own
		f.Exposed = readExposed(files)
	}
	f.samplePools()
	if err := f.readHost(); err != nil {
		log.Debug("could not examine this host", "error", err)
	}
	for logged := map[string]bool{}; ; {
		var answered <-chan struct{}
		f.Consul, answered = known()
		warn(log, f, logged)
		if f.Consul != nil {
			return
		}
		select {
		case <-answered:
		case <-ctx.Done():
			return
		}
	}
}

// warn logs the findings of the checks that have not logged any yet.
func warn(log hclog.Logger, f *Facts, logged map[string]bool) {
	for _, c := range checks {
		if c.warning == "" || logged[c.name] {
			continue
		}
		for _, finding := range filter(c.run(f), Finding.wrong) {
			logged[c.name] = true
			fields := append(finding.fields, "found", finding.Found, "cost", finding.Cost, "fix", finding.Fix)
			if finding.Where != "" {
				fields = append(fields, "where", finding.Where)
			}
			log.Warn(c.warning, fields...)
		}
	}
}
