package history

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/lease/consul"
)

// FuzzJournal checks that whatever somebody has written beside a sound journal, the events are in order, can be
// printed, and still include those of the sound one.
func FuzzJournal(f *testing.F) {
	sound := Journal{Entries: []entry{got(0, "h8", "h9", cause.Stop, "192.0.2.77")}}
	for _, entries := range [][]entry{
		{gave(0, "h1", "h2", cause.Drain), got(5, "h1", "h2", cause.Drain), {Kind: command, Time: at(9), From: "h1", To: "h2", Detail: "root"}},
		{{Kind: outage, Time: at(-9000), Until: at(-10), From: "h2"}, orphaned(0)},
		{gave(0, "h1\n", "", "\x1b[2J", "fe80::1", "\u202e", ""), {Kind: acquired}, {Kind: "later"}},
	} {
		data, err := json.Marshal(Journal{noon, entries})
		require.NoError(f, err)
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		events := Merge([]Journal{sound, decode(consul.Value{Data: data})}, nil)
		var addresses []string
		for i, e := range events {
			require.NotEmpty(t, e.Addresses)
			require.False(t, i > 0 && e.Time.Before(events[i-1].Time), "the oldest comes first")
			for _, text := range append([]string{e.From, e.To, string(e.Cause), e.Detail, DownText(e.Down)}, e.Addresses...) {
				require.Equal(t, printable.Line(text), text)
			}
			addresses = append(addresses, e.Addresses...)
		}
		require.Contains(t, addresses, "192.0.2.77")
		_, err := json.Marshal(events)
		require.NoError(t, err)
	})
}
