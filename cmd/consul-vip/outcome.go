package main

import (
	"cmp"
	"fmt"
	"time"

	"github.com/consul-vip/consul-vip/lease/operator"
	"github.com/consul-vip/consul-vip/lease/state"
)

// Owners that are no node.
const (
	nobody         = "nobody"
	anotherProgram = "another program"
)

// transition is a sentence about the owner of an address before and after a
// command, and the time between.
func transition(o operator.Outcome) string {
	from, to := cmp.Or(o.From, nobody), owner(o)
	if o.FromForeign {
		from = anotherProgram
	}
	text := fmt.Sprintf("%s: %s -> %s in %s", o.VIP, from, to, formatDuration(o.Took))
	if from == to {
		text = fmt.Sprintf("%s: %s", o.VIP, ownership(o))
	}
	if o.Group != "" && o.Group != o.VIP {
		text += " with its group " + o.Group
	}
	return text
}

// owner names the owner of an address after a command.
func owner(o operator.Outcome) string {
	switch o.State {
	case state.StatusHeld:
		return o.Node
	case state.StatusForeign:
		return anotherProgram
	case state.StatusUnknown:
		return "unknown"
	}
	return nobody
}

// ownership is a sentence about the owner of an address after a command.
func ownership(o operator.Outcome) string {
	switch o.State {
	case state.StatusHeld:
		return o.Node + " holds it"
	case state.StatusForeign:
		return "another program holds its lock"
	case state.StatusUnknown:
		return "its lock cannot be read"
	}
	return "no node holds it"
}

// formatDuration gives a duration in milliseconds, and from one second on in
// seconds.
func formatDuration(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf("%d ms", d.Milliseconds())
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}
