package deploy

import (
	"strings"
	"testing"

	"github.com/hashicorp/nomad/api"
	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/cli/job"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
)

func (d *difference) lostNames() string {
	var names []string
	for _, l := range d.lost {
		names = append(names, l.name)
	}
	return strings.Join(names, " ")
}

// files takes each file as NAME:TEXT.
func files(texts ...string) (all []config.File) {
	for _, text := range texts {
		name, text, _ := strings.Cut(text, ":")
		all = append(all, config.File{Path: name, Text: []byte(text)})
	}
	return all
}

func TestLostFiles(t *testing.T) {
	const (
		vip   = "vip \"10.0.0.1\" {}\n"
		hook  = "hook \"mail\" {}\n"
		check = "check \"web\" {}\n"
		http  = "http {}\n"
	)
	for name, tt := range map[string]struct {
		old, now []config.File
		lost     string
	}{
		"a forgotten file":          {files("a:"+vip, "b:"+hook), files("a:" + vip), "b"},
		"a renamed and edited file": {files("a:" + hook + check), files("b:" + hook), ""},
		"two files are joined":      {files("a:"+vip, "b:"+hook), files("a:" + vip + hook), ""},
		"a file loses all it had":   {files("a:" + hook), files("a:" + check), ""},
		"a file of addresses":       {files("a:"+hook, "b:"+vip), files("a:" + hook), ""},
		"a file of comments":        {files("a:"+vip, "b:# none"), files("a:" + vip), ""},
		"a file of keys":            {files("a:"+vip, "b:log_json = true"), files("a:" + vip), "b"},
		"a renamed file of keys":    {files("a:log_json = true"), files("b:log_json = false"), ""},
		"only a key remains":        {files("a:log_json = true\n" + hook), files("b:log_json = true"), "a"},
		"a second listener":         {files("a:"+http, "b:"+http), files("a:" + http), "b"},
		"one of two namesakes":      {files("a:"+hook, "a:"+check), files("a:" + check), "a"},
		"from JSON":                 {files(`a.json:{"hook": {"mail": {}}}`), files("a.hcl:" + hook), ""},
		"a forgotten file of JSON":  {files("a:"+vip, `b:{"hook": {"mail": {}}}`), files("a:" + vip), "b"},
	} {
		var d difference
		d.compareFiles(tt.old, tt.now, false)
		assert.Equal(t, tt.lost, d.lostNames(), name)
	}
}

func TestLinesOfAFileAreShownOnlyOnRequest(t *testing.T) {
	old, now := files("a:one\n\ttoken = \"secret\"\r\nthree\n"), files("a:one\n\ttoken = \"other\"\r\nthree\nfour\x1b", "b:new\n")
	var d difference
	d.compareFiles(old, now, false)
	assert.Equal(t, []string{"~ file a: +2 -1 lines", "+ file b: +1 -0 lines"}, d.lines)

	d = difference{}
	d.compareFiles(old, now[:1], true)
	assert.Equal(t, []string{"~ file a: +2 -1 lines", `    -  token = "******"`, `    +  token = "*****"`, "    + four "}, d.lines)
}

func TestVariablesAreShownByName(t *testing.T) {
	var d difference
	d.compareVariables(map[string]string{"GONE": "secret", "OTHER": "secret", "SAME": "", config.VIPsVariable: "10.0.0.1"},
		map[string]string{"NEW": "secret", "OTHER": "", "SAME": ""})
	assert.Equal(t, []string{"- variable CONSUL_VIP_VIPS", "- variable GONE", "+ variable NEW", "~ variable OTHER"}, d.lines)
	assert.Equal(t, "GONE", d.lostNames())
}

func TestLostConstraints(t *testing.T) {
	var (
		edge    = job.Constraint{Attribute: "meta.edge", Operator: "=", Value: "true"}
		several = job.Constraint{Attribute: "meta.edge", Operator: "regexp", Value: "^(a|b c)$"}
		notH1   = job.Constraint{Attribute: "node.unique.name", Operator: "!=", Value: "h1"}
		notH2   = job.Constraint{Attribute: "node.unique.name", Operator: "!=", Value: "h2"}
		byHand  = job.Constraint{Attribute: "attr.kernel.version", Operator: "version", Value: ">= 5"}
	)
	for name, tt := range map[string]struct {
		old, now []job.Constraint
		wayOut   string
	}{
		"other values":      {[]job.Constraint{edge}, []job.Constraint{several}, ""},
		"one more":          {[]job.Constraint{notH1}, []job.Constraint{notH2, notH1}, ""},
		"an attribute goes": {[]job.Constraint{several}, nil, "Repeat -constraint=meta.edge=a -constraint='meta.edge=b c'. To do without it, add -drop=meta.edge"},
		"an exclusion goes": {[]job.Constraint{notH1, notH2}, []job.Constraint{notH2}, "Repeat -constraint='node.unique.name!=h1'. To do without it, add -drop='node.unique.name!=h1'"},
		"one by hand goes":  {[]job.Constraint{byHand}, nil, ownJobFile + ". To do without it, add -drop=attr.kernel.version"},
	} {
		var (
			d      difference
			wayOut string
		)
		d.compareConstraints(tt.old, tt.now)
		for _, o := range d.objections([]string{"something else"}) {
			wayOut += o.WayOut
			assert.True(t, o.firm, name)
		}
		assert.Equal(t, tt.wayOut, wayOut, name)
		assert.Empty(t, d.objections(strings.Fields(d.lostNames())), "%s, with -drop", name)
	}
}

func TestLostOptions(t *testing.T) {
	withCommand := fixture.Config(t, `check "c" { command = ["/bin/true"] }`, address+` require = ["c"]`)
	byConstraint := []job.Constraint{{Attribute: "node.pool", Operator: "=", Value: "edge"}}
	for name, tt := range map[string]struct {
		old, now job.Inputs
		given    job.Options
		lost     string
	}{
		"forgotten":               {job.Inputs{CPU: 900, Memory: 512, NodePool: "edge"}, job.Inputs{CPU: 500, Memory: 128}, job.Options{}, "cpu memory node-pool"},
		"forgotten lower values":  {job.Inputs{CPU: 100, Memory: 64}, job.Inputs{CPU: 500, Memory: 128}, job.Options{}, "cpu memory"},
		"given":                   {job.Inputs{CPU: 900, Memory: 512, NodePool: "edge"}, job.Inputs{CPU: 50, Memory: 64, NodePool: "default"}, job.Options{CPU: 50, Memory: 64}, ""},
		"the defaults change":     {job.Inputs{CPU: 500, Memory: 128, NodePool: "default"}, job.Inputs{CPU: 100, Memory: 168}, job.Options{}, ""},
		"the default has come up": {job.Inputs{CPU: 500, Memory: 168}, job.Inputs{CPU: 500, Memory: 168}, job.Options{}, ""},
		"a constraint's pool":     {job.Inputs{NodePool: "edge", Constraints: byConstraint}, job.Inputs{}, job.Options{}, ""},
		"from binary to image":    {job.Inputs{Binary: "/opt/b", MaxParallel: 2}, job.Inputs{Image: "i", MaxParallel: 1}, job.Options{}, ""},
	} {
		var d difference
		d.compareOptions(tt.old, tt.now, withCommand, tt.given)
		assert.Equal(t, tt.lost, d.lostNames(), name)
	}
}

// A real Nomad makes the plans in integration/platform. These have what only later versions say.
func TestEditedParts(t *testing.T) {
	field := func(name, old, now string) []*api.FieldDiff {
		return []*api.FieldDiff{{Name: name, Old: old, New: now}}
	}
	for name, tt := range map[string]struct {
		group api.TaskGroupDiff
		want  []string
	}{
		"an upgrade to Nomad 1.8":  {api.TaskGroupDiff{Fields: field("MaxClientDisconnect", "3600000000000", "")}, nil},
		"an upgrade to Nomad 1.10": {api.TaskGroupDiff{Objects: []*api.ObjectDiff{{Type: "Deleted", Name: "Consul", Fields: field("Cluster", "default", "")}}}, nil},
		"another cluster":          {api.TaskGroupDiff{Objects: []*api.ObjectDiff{{Type: "Deleted", Name: "Consul", Fields: field("Cluster", "west", "")}}}, []string{"group.Consul"}},
		"an older Nomad's job":     {api.TaskGroupDiff{Objects: []*api.ObjectDiff{{Type: "Deleted", Name: "Disconnect", Fields: field("LostAfter", "1", "")}}}, nil},
		"a field that is added":    {api.TaskGroupDiff{Fields: field("Meta[new]", "", "1")}, nil},
		"a key of a map":           {api.TaskGroupDiff{Fields: field("Meta[team]", "a", "")}, []string{"group.Meta.team"}},
	} {
		tt.group.Name = jobName
		assert.Equal(t, tt.want, editedParts(&api.JobDiff{TaskGroups: []*api.TaskGroupDiff{&tt.group}}), name)
	}
}
