package job

import (
	"regexp"
	"testing"

	"github.com/hashicorp/nomad/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

func TestFilesAndVariablesAreReadBack(t *testing.T) {
	o := Options{Env: map[string]string{"CONSUL_VIP_LOG_JSON": "false", "ODD": "a\"b\n{{ $${c} ü", "ADDRESS": "10.77.0.2"}}
	files := []config.File{
		{Path: "vip.hcl", Text: []byte("# {{ not an action }}\r\nvip \"10.77.0.1\" {}")},
		{Path: "vip.hcl", Text: []byte("check \"web\" { tcp = \"${env(\"ADDRESS\")}:80\" }\n")},
	}
	text, _, err := Render(o, config.Texts{"a/vip.hcl": files[0].Text, "b/vip.hcl": files[1].Text}, "a/vip.hcl", "b/vip.hcl")
	require.NoError(t, err)
	task := &api.Task{Name: Name}
	destinations := regexp.MustCompile(`destination = "(.*)"`).FindAllStringSubmatch(text, -1)
	for i, data := range parsed(t, text) {
		task.Templates = append(task.Templates, &api.Template{DestPath: &destinations[i][1], EmbeddedTmpl: &data})
	}

	in := InputsOf(&api.Job{TaskGroups: []*api.TaskGroup{{Name: new(Name), Tasks: []*api.Task{task}}}})
	assert.Equal(t, files, in.Files)
	assert.Equal(t, o.Env, in.Env)
	cfg, err := in.Config()
	require.NoError(t, err)
	again, err := in.Reprint(cfg, o)
	require.NoError(t, err)
	assert.Equal(t, text, again)
}

func TestConditionsGiveTheirBlock(t *testing.T) {
	for _, conditions := range [][]string{{"meta.edge=true"}, {"node.class!=slow"}, {`meta.rack=a.1`, `meta.rack=b|2)$`, `meta.rack=c\`}} {
		var o Options
		for _, c := range conditions {
			require.NoError(t, o.AddConstraint(c))
		}
		assert.Equal(t, conditions, o.constraintBlocks()[0].Conditions())
	}
	assert.Nil(t, Constraint{"meta.rack", "regexp", "^a.*"}.Conditions())
	assert.Nil(t, Constraint{"attr.kernel.version", "version", ">= 5"}.Conditions())
}
