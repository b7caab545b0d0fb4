package job

// Nomad's copy of a job is the only record of the files and options from which it was printed. This file reads them back.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/nomad/api"

	"github.com/consul-vip/consul-vip/config"
)

// VersionKey is the key in the task's metadata for the version of the program that has printed the job.
const VersionKey = "consul_vip_version"

// envFile is the template with the agent's environment.
const envFile = "secrets/consul-vip.env"

var (
	// printedFile matches the destination of a configuration's file, and the file's own name.
	printedFile = regexp.MustCompile(`^local/\d+-(.*)`)
	// assigned matches a line that [assignment] has written. The job's own variables have no double quotes.
	assigned = regexp.MustCompile(`(?m)^(\w+)=(".*")\r?$`)
)

// IsPrintedFile reports whether the template with a destination carries a file of the configuration.
func IsPrintedFile(destination string) bool { return printedFile.MatchString(destination) }

// Inputs are the files and options of a job. What somebody has edited by hand may be missing.
type Inputs struct {
	// Options has the job's reservations, also if they are the defaults.
	Options
	// Files have no directory in their paths, so several may have the same one.
	Files       []config.File
	NodePool    string
	Constraints []Constraint
}

// Task returns the agent's task in a job, or an empty task.
func Task(j *api.Job) *api.Task {
	if group := j.LookupTaskGroup(Name); group != nil {
		if i := slices.IndexFunc(group.Tasks, func(t *api.Task) bool { return t.Name == Name }); i >= 0 {
			return group.Tasks[i]
		}
	}
	return new(api.Task)
}

// InputsOf reads the inputs of a job that Nomad has parsed or stored.
func InputsOf(j *api.Job) (in Inputs) {
	task := Task(j)
	in.Binary, _ = task.Config["command"].(string)
	in.Image, _ = task.Config["image"].(string)
	in.Version = task.Meta[VersionKey]
	in.CPU = valueOf(valueOf(task.Resources).CPU)
	in.Memory = valueOf(valueOf(task.Resources).MemoryMB)
	in.MaxParallel = valueOf(valueOf(j.Update).MaxParallel)
	in.NodePool = valueOf(j.NodePool)
	for _, c := range j.Constraints {
		if own := (Constraint{strings.Trim(c.LTarget, "${}"), cmp.Or(c.Operand, "="), c.RTarget}); own != onlyLinux {
			in.Constraints = append(in.Constraints, own)
		}
	}
	in.Env = map[string]string{}
	for _, t := range task.Templates {
		text := unescape(valueOf(t.EmbeddedTmpl))
		switch name := printedFile.FindStringSubmatch(valueOf(t.DestPath)); {
		case name != nil:
			in.Files = append(in.Files, config.File{Path: name[1], Text: []byte(text)})
		case valueOf(t.DestPath) == envFile:
			maps.Copy(in.Env, variablesIn(text))
		}
	}
	return in
}

func valueOf[T any](p *T) T { return *cmp.Or(p, new(T)) }

func variablesIn(text string) map[string]string {
	variables := map[string]string{}
	for _, line := range assigned.FindAllStringSubmatch(text, -1) {
		var value string
		if json.Unmarshal([]byte(line[2]), &value) == nil {
			variables[line[1]] = value
		}
	}
	return variables
}

// Config loads the configuration that the job carries. That fails for a job that was not printed.
func (in Inputs) Config() (*config.Config, error) {
	texts := config.Texts{}
	var paths []string
	for i, f := range in.Files {
		paths = append(paths, fmt.Sprintf("%d-%s", i+1, f.Path))
		texts[paths[i]] = f.Text
	}
	cfg, _, err := texts.Collect(in.ClientEnv(), paths...)
	return cfg, err
}

// Reprint returns the job that this release prints from the inputs and their configuration, without the constraints. It is for the
// same version of Nomad as the options today.
func (in Inputs) Reprint(cfg *config.Config, today Options) (string, error) {
	o := in.Options
	o.nomad = today.nomad
	o.nodePool = in.NodePool
	return newValues(o, cfg, in.Files).render()
}
