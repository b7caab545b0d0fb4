package platform

import (
	"encoding/json"
	"fmt"
	"regexp"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/report/history"
)

// ownBoot shows the unit the boot ID that nspawn has drawn. Its sandbox would show that of the lab's kernel, which never boots.
const ownBoot = "[Service]\nBindReadOnlyPaths=/run/boot_id:/proc/sys/kernel/random/boot_id\n"

// unrecorded finds a row that history has derived from the lock, because no journal has it yet.
var unrecorded = regexp.MustCompile(`has not recorded|no member has recorded`)

// TestHistoryTellsABootFromARestart has an owner that nobody can follow. First its process dies, and later its host loses power.
func TestHistoryTellsABootFromARestart(t *testing.T) {
	t.Parallel()
	r := bootRecipe(t, nil, lab.ClusterConfig{Hosts: 2, ClientAgents: true})
	h1, h2 := r.systems[0], r.systems[1]
	starts := func(b *scene.System) {
		write(b, "/etc/consul-vip/vip.hcl", `vip "10.77.0.100" {}`)
		write(b, "/etc/systemd/system/"+scene.Unit+".d/lab.conf", ownBoot+"Restart=no\n")
		r.does(b, "cp /proc/sys/kernel/random/boot_id /run; systemctl daemon-reload; systemctl start consul-vip")
	}
	r.Store.Put(scene.PinKey(r.VIP), h1.Host.Name)
	starts(h1)
	starts(h2)
	// rows waits until the history has n rows, and a journal has the last.
	rows := func(n int) (events []history.Event) {
		t.Helper()
		r.AwaitWithin(3*scene.Soon, scene.Expect(fmt.Sprint(n, " rows of history"), func() error {
			events = nil
			r.NoError(json.Unmarshal([]byte(r.does(h2, "consul-vip history -json")), &events))
			if len(events) != n || unrecorded.MatchString(events[n-1].Detail) {
				return fmt.Errorf("%+v", events)
			}
			return nil
		}))
		return events
	}
	// The history shows a takeover as soon as the lock's record has it, but only the owner's journal knows of a boot.
	journaled := func(acquisitions int) {
		t.Helper()
		r.AwaitWithin(3*scene.Soon, r.prints(h2, "consul kv get consul-vip.history/"+h1.Host.Name, fmt.Sprintf(`(?s)("acquired".*){%d}`, acquisitions)))
	}
	journaled(1)
	rows(1)

	h1.Does("systemctl", "kill", "--signal=KILL", scene.Unit)
	rows(2)
	h1.Restart()
	journaled(2)
	r.Equal(cause.DeadProcess, rows(3)[1].Cause)

	r.cutsPower(h1)
	rows(4)
	r.Faults.PowerOn(h1.Host)
	starts(r.bootInstalled(h1.Host))
	journaled(3)
	events := rows(5)
	t.Log(r.does(h2, "consul-vip history"))
	lost, back := events[3], events[4]
	r.Equal(cause.DeadHost, lost.Cause)
	r.InDelta(back.Time.Sub(lost.Time).Seconds(), back.Down.Duration().Seconds(), 0.001, "DOWN")
}
