package consul

import (
	"slices"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
)

func TestDecidingInstance(t *testing.T) {
	const (
		old    = "_nomad-task-0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f0"
		canary = "_nomad-task-11111111-2222-3333-4444-555555555555"
	)
	passing := func(id string, port int) ServiceInstance { return ServiceInstance{ID: id, Port: port, Checked: true} }
	dead := func(id string, port int) ServiceInstance {
		return ServiceInstance{ID: id, Port: port, Checked: true, Reason: "dead"}
	}
	warning := func(id string, port int) ServiceInstance {
		return ServiceInstance{ID: id, Port: port, Checked: true, Reason: "warning", Warning: true}
	}
	for name, c := range map[string]struct {
		one, other ServiceInstance
		reason     string
	}{
		"both pass":                          {passing("a", 80), passing("b", 81), ""},
		"another role on the same port":      {passing("a", 5432), dead("b", 5432), ""},
		"another port":                       {passing("a", 9100), dead("b", 80), "dead"},
		"the other has no check":             {ServiceInstance{ID: "a", Port: 80}, dead("b", 80), "dead"},
		"a canary on a dynamic port":         {passing(old+"-group-web-web-http", 20001), dead(canary+"-group-web-web-http", 20002), ""},
		"a canary of a renamed task":         {passing(old+"-a-web-http", 80), dead(canary+"-b-web-http", 80), ""},
		"two blocks of one allocation":       {passing(old+"-web-web-metrics", 9100), dead(old+"-web-web-http", 80), "dead"},
		"a canary with a warning":            {passing("a", 80), warning("b", 80), ""},
		"a warning on another port":          {passing("a", 9100), warning("b", 80), "warning"},
		"a canary beside a warning":          {warning("a", 80), dead("b", 80), "warning"},
		"a warning and another port's death": {warning("a", 9100), dead("b", 80), "dead"},
	} {
		instances := []ServiceInstance{c.one, c.other}
		for range 2 {
			assert.Equal(t, c.reason, instances[DecidingInstance(instances)].Reason, name)
			slices.Reverse(instances)
		}
	}
	assert.Equal(t, -1, DecidingInstance(nil))
}

func TestHealthOfAnInstance(t *testing.T) {
	own := func(id, status string) *api.HealthCheck {
		return &api.HealthCheck{CheckID: id, ServiceID: "web", Status: status, Output: "GET http://user:secret@web/" + id + "?secret\n"}
	}
	node := func(status string) *api.HealthCheck { return &api.HealthCheck{Name: "disk", Status: status} }
	for name, c := range map[string]struct {
		checks api.HealthChecks
		want   ServiceInstance
	}{
		"a warning of the node": {api.HealthChecks{node("warning"), own("a", "passing")}, ServiceInstance{Checks: 2, Checked: true}},
		"a failure of the node": {api.HealthChecks{node("critical")}, ServiceInstance{Checks: 1, Reason: "disk is critical"}},
		"two warnings": {
			api.HealthChecks{own("b", "warning"), own("a", "warning")},
			ServiceInstance{Checks: 2, Checked: true, Warning: true, Reason: "a is warning", Output: "GET http://web/a"},
		},
		"a warning and a failure": {
			api.HealthChecks{own("a", "warning"), own("b", "critical"), own("c", "warning")},
			ServiceInstance{Checks: 3, Checked: true, Reason: "b is critical", Output: "GET http://web/b"},
		},
	} {
		assert.Equal(t, c.want, healthOf(c.checks), name)
	}
}
