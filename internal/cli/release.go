package cli

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/consul-vip/consul-vip/internal/operator"
	"github.com/consul-vip/consul-vip/lease/kv"
)

func releaseHelp() string {
	f, _ := newReleaseFlags(nil)
	return help("release ADDRESS [-hold] [options]", `
  Requests that the owner of an address release it, once, and waits until it has.
  The owner transfers the address to the highest-ranked other node. If no other
  node is eligible, the owner unbinds the address, and acquires it again after
  10 s unless another node has. The command writes nothing if only the owner is
  fit, or if a drain or a pin would leave no node eligible. The rest of its
  group moves with it, and no other address. ADDRESS may also be the name of a
  group. The request is the key PREFIX/ADDRESS/release, and its value is the name
  of the owner, which deletes the key. This command does the same:

    consul kv put consul-vip/10.77.0.100/release h1

  With -hold no node acquires the address afterwards, until "consul-vip unpin
  ADDRESS"; the rest of its group stays where it is. This command does the same,
  with the pin "-", which Consul's command accepts only from standard input:

    echo - | consul kv put consul-vip/10.77.0.100/pin -

  To use the address yourself, under another program's lock:

    consul-vip release -hold 10.77.0.100
    (trap '' HUP; consul lock consul-vip/10.77.0.100 COMMAND)
    consul-vip unpin 10.77.0.100

  The trap keeps "consul lock" running if the terminal closes.
  Run the last command even if "consul lock" fails, or the address stays down.
  A "consul lock" that is already waiting gets the lock as soon as it is free.

  It needs write access to these keys, and read access to the other keys.

  Exit codes: 0 released, 1 not released, 2 usage. If the timeout expires, the
  command withdraws a request that the owner has not accepted, but the pin of
  -hold stays.`, f.FlagSet)
}

func newReleaseFlags(out io.Writer) (*operatorFlags, *bool) {
	f := newOperatorFlags("release", out).withJSON()
	return f, f.Bool("hold", false, "keep the address without an owner until \"consul-vip unpin\"")
}

func (c *console) runRelease(args []string) int {
	f, hold := newReleaseFlags(c.stderr)
	return f.onAddress(args, func(ctx context.Context, o *operator.Operator, vip string) error {
		if *hold {
			return c.withhold(ctx, f, o, vip)
		}
		out, err := o.Release(ctx, vip)
		if err != nil {
			return err
		}
		text := transition(out)
		if out.State == kv.StatusFree {
			text += fmt.Sprintf("; no other node can take it, so %s takes it again after 10 s", out.From)
		}
		return f.done(ctx, c.stdout, out, "", text)
	})
}

// withhold is "release -hold".
func (c *console) withhold(ctx context.Context, f *operatorFlags, o *operator.Operator, vip string) error {
	undo := f.hint("unpin", vip)
	out, err := o.Withhold(ctx, vip)
	switch {
	case errors.Is(err, operator.ErrPending):
		return fmt.Errorf("%w; it stays pinned to nobody until %s", err, undo)
	case err != nil:
		return err
	}
	return f.done(ctx, c.stdout, out, kv.Nobody, fmt.Sprintf("%s, and no node takes it until %s", transition(out), undo))
}
