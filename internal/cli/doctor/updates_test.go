package doctor

import (
	"testing"

	"github.com/consul-vip/consul-vip/internal/system/nomad"
)

func TestNomadUpdates(t *testing.T) {
	with := func(a nomad.Access, version ...int) func(*Facts) {
		a.Needs = "a token"
		return func(f *Facts) { f.Task = &Task{updates: &taskUpdates{a, version}} }
	}
	taskAPI := nomad.Access{TaskAPI: true}
	expect(t, "nomad-updates", map[string]situation{
		"a token, or no ACLs":         {with(nomad.Access{HTTP: true}), OK, "moves no address"},
		"neither policy nor token":    {with(nomad.Access{}), Warning, "give the job a token"},
		"a policy, and 1.6.3":         {with(taskAPI, 1, 6, 3), Warning, "before Nomad 1.6.4"},
		"a policy, and 1.6.4":         {with(taskAPI, 1, 6, 4), OK, "moves no address"},
		"a policy, and 1.10.0":        {with(taskAPI, 1, 10, 0), OK, "moves no address"},
		"a policy, and no nomad here": {with(taskAPI), Skipped, "version is unknown"},
		"Nomad's servers are down":    {with(nomad.Access{Outage: true}), Skipped, "do not answer"},
	})
}
