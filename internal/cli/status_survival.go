package cli

import (
	"context"
	"fmt"

	"github.com/consul-vip/consul-vip/internal/operator"
	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// addSurvival sets the Survival of each row. It costs up to two more requests to Consul.
func addSurvival(ctx context.Context, o *operator.Operator, keys *kv.State, rows []operator.Status) {
	var vips []string
	for _, row := range rows {
		if peer.NeedsQuorum(keys, row.VIP) {
			vips = append(vips, row.VIP)
		}
	}
	quorum := o.Quorum(ctx, keys, vips)
	for i := range rows {
		rows[i].Survival = peer.Survival(keys, rows[i].VIP, quorum)
	}
}

// checkStatus decides the exit code of status. With -redundant, an address that would not survive is a failure too. An unknown
// survival is none, so it only gets a line on standard error.
func (c *console) checkStatus(f *statusFlags, keys *kv.State, rows []operator.Status) error {
	err := f.checkOwners(keys, rows)
	if !f.redundant {
		return err
	}
	var all peer.Survivals
	for _, row := range rows {
		all.Add(row.VIP, row.Survival)
	}
	if unknown := all.With(kv.MaySurvive); len(unknown) > 0 {
		fmt.Fprintf(c.stderr, "It is not known whether a failover would work for %s.\n", unknown)
	}
	switch down := all.With(kv.WouldBeDown); {
	case len(down) == 0:
		return err
	case err != nil:
		return fmt.Errorf("%w; no failover: %s", err, down)
	default:
		return fmt.Errorf("no failover: %s", down)
	}
}
