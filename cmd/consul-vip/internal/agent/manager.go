package agent

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/daemon"
	"github.com/consul-vip/consul-vip/internal/printable"
	"github.com/consul-vip/consul-vip/lease"
)

// statusLine tells people in one line what the agent does.
func (a *agent) statusLine(ctx context.Context, contact lease.Contact) string {
	ctx, cancel := context.WithTimeout(ctx, daemon.NotifyInterval)
	defer cancel()
	found, err := a.askLoop(ctx)
	if err != nil {
		return err.Error()
	}
	var texts []string
	if stuck := a.stuck(); len(stuck) > 0 {
		texts = append(texts, "stuck: "+strings.Join(stuck, ", "))
	}
	texts = append(texts, served(found.vips))
	if found.reloads.last != nil {
		texts = append(texts, "the changed configuration was refused, see the log")
	}
	switch {
	case contact.Err != nil:
		texts = append(texts, "Consul does not answer: "+printable.Line(contact.Err.Error()))
	case contact.Refused != nil:
		texts = append(texts, "no session in Consul: "+printable.Line(contact.Refused.Error()))
	}
	return strings.Join(texts, "; ")
}

// served tells which addresses this host serves.
func served(vips []*vip) string {
	var names []string
	for _, v := range vips {
		if v.serving() {
			names = append(names, v.cfg().Addr().String())
		}
	}
	slices.Sort(names)
	text := fmt.Sprintf("serves %d of %d addresses", len(names), len(vips))
	if len(names) == 0 {
		return text
	}
	named := names[:min(len(names), namedAddresses)]
	text += ": " + strings.Join(named, ", ")
	if more := len(names) - len(named); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// stuck names the loops that do not turn.
func (a *agent) stuck() (names []string) {
	for _, s := range a.loops.Stuck() {
		names = append(names, s.Name)
	}
	return names
}

// namedAddresses is how many addresses the status line names.
const namedAddresses = 5

// serviceState returns the status line for the service manager. The agent is ready once it has a session,
// or is known to be waiting for Consul.
func (a *agent) serviceState(ctx context.Context) (line string, ready bool) {
	contact := a.keeper.Contact()
	return a.statusLine(ctx, contact), contact.Session != "" || contact.Err != nil || contact.Refused != nil
}
