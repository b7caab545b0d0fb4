package deploy

// An edit by hand is what Nomad would change if the job were printed again from its own files and options. Only Nomad's plan can
// tell, because it fills both jobs with the same defaults.

import (
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/nomad/api"

	"github.com/consul-vip/consul-vip/internal/cli/job"
)

// field is a value that a plan changes or deletes. The values may be secret.
type field struct {
	path     string // such as task.Resources.MemoryMaxMB
	part     string // the path of the deleted block around it, or else its own path
	old, now string
}

// editedParts returns the paths of the edited parts, sorted. The plan is that of the reprinted job.
func editedParts(diff *api.JobDiff) (paths []string) {
	fields := changedFields("job", diff.Fields, diff.Objects)
	for _, group := range diff.TaskGroups {
		if group.Name != job.Name { // further groups and tasks have a refusal of their own
			continue
		}
		fields = append(fields, changedFields("group", group.Fields, group.Objects)...)
		for _, task := range group.Tasks {
			if task.Name == job.Name {
				fields = append(fields, changedFields("task", task.Fields, task.Objects)...)
			}
		}
	}
	for _, f := range fields {
		if f.isEdit() {
			paths = append(paths, f.part)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

var (
	// Nomad names an element of a list as args[0], and one of a map as Env[NAME].
	listIndex = regexp.MustCompile(`\[\d+\]`)
	mapKey    = strings.NewReplacer("[", ".", "]", "")
)

func changedFields(path string, fields []*api.FieldDiff, objects []*api.ObjectDiff) (found []field) {
	for _, f := range fields {
		if f.Old != "" && f.Old != f.New {
			own := path + "." + mapKey.Replace(listIndex.ReplaceAllString(f.Name, ""))
			found = append(found, field{own, own, f.Old, f.New})
		}
	}
	for _, o := range objects {
		own := path + "." + o.Name
		if i := slices.IndexFunc(o.Fields, func(f *api.FieldDiff) bool { return f.Name == "DestPath" }); i >= 0 {
			own += "." + o.Fields[i].Old
		}
		for _, f := range changedFields(own, o.Fields, o.Objects) {
			if o.Type == "Deleted" {
				f.part = own
			}
			found = append(found, f)
		}
	}
	return found
}

// neverEdits are the parts of a job that are compared elsewhere, or that the command and Nomad's version decide.
var neverEdits = []string{
	"job.Constraint", "job.Update", "group.Update", "task.Meta." + restartKey,
	"group.Disconnect", "group.MaxClientDisconnect",
}

func (f field) isEdit() bool {
	template, isText := strings.CutSuffix(strings.TrimPrefix(f.path, "task.Template."), ".EmbeddedTmpl")
	switch {
	case slices.ContainsFunc(neverEdits, func(part string) bool { return f.path == part || strings.HasPrefix(f.path, part+".") }):
		return false
	case f.path == "group.Consul.Cluster": // Nomad 1.7 to 1.9 store the default, and 1.10 leaves it out
		return f.old != "default"
	case strings.HasPrefix(f.path, "task.Env."): // a variable that is gone is compared with those of -env
		return f.now != ""
	case isText: // a pipe on Windows adds carriage returns to the job
		return !job.IsPrintedFile(template) && strings.ReplaceAll(f.old, "\r", "") != f.now
	}
	return true
}
