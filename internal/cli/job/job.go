// Package job writes the Nomad system job that runs the agent with a configuration.
//
// The frame of the job is frame.tmpl. The job files in the folder nomad and the pack are generated from it too.
package job

import (
	"cmp"
	"embed"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"text/template"

	"github.com/hashicorp/hcl/v2"

	"github.com/consul-vip/consul-vip/config"
)

// The memory is in MB. The default grows in large steps, because a full client may have no room for a larger allocation.
const (
	// MinMemory is what an agent needs without addresses, checks and hooks.
	MinMemory = 40

	baseMemory       = 128 // also for pools, and for the programs of checks and hooks
	memoryPerStep    = 40
	addressesPerStep = 500
)

// listenVariable has the address at which Nomad checks the agent's readiness.
const listenVariable = "NOMAD_ADDR_http"

// onClient has stand-ins for those of Nomad's variables that have the same form on every client.
var onClient = map[string]string{
	listenVariable:      "[100::1]:20000", // RFC 6666: no host has this address
	"NOMAD_ALLOC_DIR":   "/alloc",
	"NOMAD_TASK_DIR":    "/local",
	"NOMAD_SECRETS_DIR": "/secrets",
}

//go:embed *.tmpl
var sources embed.FS

// Render checks the configuration in these files and directories, and returns the job in HCL. The same
// input gives the same text. A problem in the configuration is a [*config.Error].
func Render(o Options, paths ...string) (string, []config.Warning, error) {
	env := maps.Clone(onClient)
	maps.Copy(env, o.Env)
	cfg, files, err := config.Collect(env, paths...)
	if err != nil {
		return "", nil, err
	}
	if slices.Contains(cfg.HTTP, config.Endpoint{Network: "tcp", Address: onClient[listenVariable]}) {
		return "", nil, &config.Error{Diagnostics: hcl.Diagnostics{{
			Severity: hcl.DiagError, Summary: "Duplicate address",
			Detail: "The job already listens at " + listenVariable + ". Remove the http block with that address.",
		}}}
	}
	funcs := template.FuncMap{"quote": quote, "literal": literal, "assignment": assignment}
	tmpl := template.Must(template.New("job.tmpl").Delims("<%", "%>").Funcs(funcs).ParseFS(sources, "frame.tmpl", "job.tmpl"))
	var text strings.Builder
	err = tmpl.Execute(&text, newValues(o, len(cfg.VIPs), files))
	return text.String(), append(cfg.Warnings, warnings(o, cfg)...), err
}

// values are what the templates read.
type values struct {
	Options
	Docker        bool
	HasDisconnect bool
	KillTimeout   int // in seconds
	Constraints   []constraint
	Files         []file
}

// file is a file in the task's directory.
type file struct{ Name, Text string }

var unsafeInName = regexp.MustCompile(`[^\w.-]`)

func newValues(o Options, addresses int, files []config.File) values {
	o.Memory = cmp.Or(o.Memory, baseMemory+addresses/addressesPerStep*memoryPerStep)
	v := values{
		Options: o, Docker: o.Image != "", HasDisconnect: o.nomad.atLeast(1, 8),
		KillTimeout: 30 + addresses/100, Constraints: o.constraints,
	}
	for _, f := range files {
		if len(f.Text) == 0 { // Nomad refuses an empty template
			continue
		}
		// The number keeps files of the same name apart.
		name := fmt.Sprintf("%d-%.100s", len(v.Files)+1, unsafeInName.ReplaceAllString(filepath.Base(f.Path), "_"))
		v.Files = append(v.Files, file{name, string(f.Text)})
	}
	return v
}

// warnings names what may not fit every cluster or client. They are no errors, because env() may have another value there.
func warnings(o Options, cfg *config.Config) (list []config.Warning) {
	if o.nomad == nil {
		list = append(list, config.Warning{
			Position: "-nomad-version", Summary: "Not set",
			Detail: "Without it, Nomad 1.10 and later replace the agent of a client that has missed heartbeats.",
		})
	}
	ofOneHost := func(key, value string) {
		list = append(list, config.Warning{
			Position: key, Summary: "Setting of one host",
			Detail: fmt.Sprintf("All clients get the same files, but only one agent can use %s.", value),
		})
	}
	if cfg.NodeName != "" {
		ofOneHost("node_name", cfg.NodeName)
	}
	for _, e := range cfg.HTTP {
		if at, err := netip.ParseAddrPort(e.Address); err == nil && at.Addr().IsGlobalUnicast() {
			ofOneHost("http.address", e.Address)
		}
	}
	return list
}
