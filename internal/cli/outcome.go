package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/user"
	"strconv"
	"time"

	"github.com/consul-vip/consul-vip/internal/operator"
	"github.com/consul-vip/consul-vip/internal/report/history"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Owners that are no node.
const (
	nobody         = "nobody"
	anotherProgram = "another program"
)

// signTimeout limits what a command adds to the history. Its work is done by then.
const signTimeout = time.Second

// result is the owner of an address before and after a command, for -json.
type result struct {
	VIP   string `json:"vip"` // or the group, if the command has named that
	Group string `json:"group,omitempty"`
	From  string `json:"from"` // empty if no node held it
	To    string `json:"to"`
	State string `json:"state"`
	Took  int64  `json:"took_ms"`
	Pin   string `json:"pin,omitempty"` // that the command has written
}

func resultOf(o operator.Outcome, pin string) result {
	return result{o.VIP, o.Group, o.From, o.Node, o.State, o.Took.Milliseconds(), pin}
}

// done prints the outcome of a command, which has written a pin unless that is empty, and signs its move.
func (f *operatorFlags) done(ctx context.Context, out io.Writer, o operator.Outcome, pin, text string) error {
	defer f.sign(ctx, o)
	return f.print(out, resultOf(o, pin), text+"\n")
}

// sign tells the history who has given the command. If the token may not write there, the events lack only the name.
func (f *operatorFlags) sign(ctx context.Context, outcomes ...operator.Outcome) {
	var moves []history.Move
	for _, o := range outcomes {
		moves = append(moves, history.Move{From: o.From, To: o.Node})
	}
	name := strconv.Itoa(os.Getuid())
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	host, _ := os.Hostname() // fails only without /proc
	ctx, cancel := context.WithTimeout(ctx, signTimeout)
	defer cancel()
	_ = history.Sign(ctx, f.client, f.prefix, cmp.Or(os.Getenv("SUDO_USER"), name)+"@"+host, moves)
}

// transition is a sentence about the owner of an address before and after a
// command, and the time between.
func transition(o operator.Outcome) string {
	from := cmp.Or(o.From, nobody)
	to := owner(o)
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
	case kv.StatusHeld:
		return o.Node
	case kv.StatusForeign:
		return anotherProgram
	case kv.StatusUnknown:
		return "unknown"
	}
	return nobody
}

// ownership is a sentence about the owner of an address after a command.
func ownership(o operator.Outcome) string {
	switch o.State {
	case kv.StatusHeld:
		return o.Node + " holds it"
	case kv.StatusForeign:
		return "another program holds its lock"
	case kv.StatusUnknown:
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
