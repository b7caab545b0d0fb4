package operator

import (
	"cmp"
	"strings"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// maxStrays limits the keys without effect that one note names.
const maxStrays = 5

// noteStrays adds each key without effect to the note of the address that it is meant for, or
// else to that of the first address.
func noteStrays(statuses []Status, strays []kv.Stray) {
	if len(statuses) == 0 {
		return
	}
	texts := map[string][]string{}
	for _, stray := range strays {
		name := cmp.Or(stray.Name, statuses[0].VIP)
		texts[name] = append(texts[name], stray.Text)
	}
	for i := range statuses {
		st := &statuses[i]
		list := texts[st.VIP]
		if more := len(list) - maxStrays; more > 0 {
			list = append(list[:maxStrays], printable.More(more))
		}
		if len(list) > 0 {
			st.Note = strings.TrimPrefix(st.Note+"; "+strings.Join(list, "; "), "; ")
		}
	}
}
