package consul

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"
)

// ServiceInstance is the health of an instance of a service that is registered with the local agent.
type ServiceInstance struct {
	ID      string
	Port    int    // 0 if it has none
	Checks  int    // how many it has, those of the node included
	Checked bool   // it has a check of its own
	Reason  string // why it is not fit, in one line; empty if all its checks are passing or only warning
}

// NotRegistered is why a service without an instance is not fit.
const NotRegistered = "it is not registered with this host's Consul agent"

// ServiceInstances returns the instances of a service on the local agent, ordered by ID. An error says nothing of the
// service. The agent has no blocking query for this (Consul's API documentation, "Get local service health").
func (c *Client) ServiceInstances(ctx context.Context, service string) ([]ServiceInstance, error) {
	_, found, err := c.api.Agent().AgentHealthServiceByNameOpts(service, query(ctx))
	if err != nil {
		return nil, c.failed(fmt.Sprintf("asking the agent for the health of service %q", service), err)
	}
	instances := make([]ServiceInstance, len(found))
	for i, s := range found {
		instances[i] = ServiceInstance{Checks: len(s.Checks), Reason: reasonOf(s.Checks)}
		instances[i].Checked = slices.ContainsFunc(s.Checks, func(c *api.HealthCheck) bool { return c != nil && c.ServiceID != "" })
		if s.Service != nil {
			instances[i].ID, instances[i].Port = s.Service.ID, s.Service.Port
		}
	}
	slices.SortFunc(instances, func(a, b ServiceInstance) int { return cmp.Compare(a.ID, b.ID) })
	return instances, nil
}

// urlSecrets matches a URL from its scheme's end, and captures it without its user, password and query. Consul begins the
// output of an HTTP check with the whole URL.
var urlSecrets = regexp.MustCompile(`://(?:[^\s/?"]*@)?([^\s?"]*)(?:\?[^\s"]*)?`)

// reasonOf describes the first check that is neither passing nor only warning, or returns "".
func reasonOf(checks api.HealthChecks) string {
	for _, check := range checks {
		if check != nil && check.Status != api.HealthPassing && check.Status != api.HealthWarning {
			output, _, _ := strings.Cut(strings.TrimSpace(check.Output), "\n")
			output = urlSecrets.ReplaceAllString(output, "://$1")
			reason := fmt.Sprintf("%s is %s: %s", cmp.Or(check.Name, check.CheckID), check.Status, strings.TrimSpace(output))
			return strings.TrimSuffix(reason, ": ")
		}
	}
	return ""
}
