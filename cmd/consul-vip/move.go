package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/consul-vip/consul-vip/lease/operator"
)

type moveCommand struct{ stdout, stderr io.Writer }

func (*moveCommand) Synopsis() string { return "Move an address to another node" }

func (c *moveCommand) Help() string {
	f, _ := c.flags(nil)
	return help("move ADDRESS [-to=NODE] [options]", `
  Pins an address to a node and waits until that node holds it. The owner
  transfers the address while it still serves it; if the node is the owner, the
  address stays there. Without -to the address moves to the highest-ranked
  other node. No other address moves.

  The pin stays: no other node acquires the address, even if this node stops,
  until "consul-vip unpin ADDRESS". The pin is the key PREFIX/ADDRESS/pin, and
  its value is the name of the node. This command does the same:

    consul kv put consul-vip/10.77.0.100/pin h2

  It needs write access to that key, and read access to the other keys.

  Exit codes: 0 moved, 1 not moved, 2 usage. Nothing is written if the
  node does not contend for the address or is drained. If the timeout expires, the
  pin stays.`, f.FlagSet)
}

func (c *moveCommand) flags(out io.Writer) (*operatorFlags, *string) {
	f := newOperatorFlags("move", out)
	return f, f.String("to", "", "`node` to move the address to")
}

func (c *moveCommand) Run(args []string) int {
	f, to := c.flags(c.stderr)
	return f.onAddress(args, func(ctx context.Context, o *operator.Operator, vip string) error {
		out, err := o.Move(ctx, vip, *to)
		switch {
		case errors.Is(err, operator.ErrPending):
			return fmt.Errorf("%w; it stays pinned to %s until %s", err, out.Node, f.hint("unpin", vip))
		case err != nil:
			return err
		}
		_, err = fmt.Fprintf(c.stdout, "%s, pinned there until %s\n", transition(out), f.hint("unpin", vip))
		return err
	})
}

type unpinCommand struct{ stdout, stderr io.Writer }

func (*unpinCommand) Synopsis() string { return "Remove the pin of an address" }

func (c *unpinCommand) Help() string {
	return help("unpin ADDRESS [options]", `
  Deletes the pin that "move" or "release -hold" has written. The owner keeps the
  address. If the address has no owner and a node is eligible, the command waits
  until a node has acquired it. This command does the same:

    consul kv delete consul-vip/10.77.0.100/pin

  It needs write access to that key, and read access to the other keys.

  Exit codes: 0 no longer pinned, 1 failure, or no node acquired the address in
  time, 2 usage.`, newOperatorFlags("unpin", nil).FlagSet)
}

func (c *unpinCommand) Run(args []string) int {
	return newOperatorFlags("unpin", c.stderr).onAddress(args, func(ctx context.Context, o *operator.Operator, vip string) error {
		pin, out, err := o.Unpin(ctx, vip)
		switch {
		case err != nil && pin != "":
			return fmt.Errorf("the address is no longer pinned, but %w", err)
		case err != nil:
			return err
		case pin == "":
			_, err = fmt.Fprintf(c.stdout, "%s was not pinned; %s\n", vip, ownership(out))
		default:
			_, err = fmt.Fprintf(c.stdout, "%s, no longer pinned\n", transition(out))
		}
		return err
	})
}
