//go:build linux

package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/internal/report/status"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// localStatus prints the status of this host's agent.
func (c *console) localStatus(f *statusFlags) error {
	ctx, stop := untilStopSignal()
	defer stop()
	ctx, cancel := withTimeout(ctx, f.timeout)
	defer cancel()
	s, err := status.Get(ctx, f.socket)
	switch {
	case errors.Is(err, status.ErrNoAgent):
		return fmt.Errorf("%w: start the agent, with socket = %q in its configuration, or give the path of its socket with -socket", err, f.socket)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: run this as root or as the agent's user", err)
	case err != nil:
		return err
	}
	if f.json {
		return printJSON(c.stdout, s)
	}
	width, _ := terminalSize(c.screen)
	_, err = c.stdout.Write(localTables(s, time.Now(), width))
	return err
}

// shownTransitions is how many of the last transitions people see. The JSON has all.
const shownTransitions = 10

// localTables formats the status of an agent as tables, for a screen of this width.
func localTables(s *status.Snapshot, now time.Time, width int) []byte {
	b := sheet{width: width}
	b.say("%s, consul-vip %s, prefix %s, running since %s", cmp.Or(s.Node, "no node name yet"),
		s.Version, s.Prefix, s.Started.Format(time.RFC3339))
	b.say("Consul: %s", consulText(s, now))
	if s.ReloadFailed != "" {
		b.say("Configuration: the latest change was refused: %s", s.ReloadFailed)
	}
	if len(s.Stuck) > 0 {
		b.say("Stuck: %s", strings.Join(s.Stuck, ", "))
	}
	if s.SaveFailed != "" {
		b.say("Disk: the state cannot be saved in data_dir: %s", s.SaveFailed)
	}
	for _, u := range s.Unreachable {
		b.say("Network: %s", u)
	}
	for _, p := range s.DroppedProbes {
		b.say("Network: %s: %s", p.Fault(), p.Cost())
	}

	var rows [][]string
	for _, a := range s.Addresses {
		rows = append(rows, []string{
			a.VIP, a.State, timeText(a.Since), a.Interface, ownerText(s, a), holdText(a), leftText(a.LifetimeLeft),
			fitText(a.Fitness), noteText(a, now),
		})
	}
	b.table("VIP\tSTATE\tSINCE\tINTERFACE\tOWNER\tHOLD\tKERNEL\tFIT\tNOTE", rows, "SINCE", "INTERFACE")

	rows = nil
	for _, g := range s.Groups {
		rows = append(rows, []string{g.Name, strings.Join(g.Owners, " "), strings.Join(g.Addresses, " ")})
	}
	b.table("GROUP\tOWNERS\tADDRESSES", rows)
	writePools(&b, s)

	rows = nil
	for _, c := range s.Checks {
		rows = append(rows, []string{c.Name, c.State(), timeText(&c.Since), c.Reason})
	}
	b.table("CHECK\tSTATE\tSINCE\tREASON", rows)

	rows = nil
	for _, h := range s.HostChecks {
		missed := fmt.Sprintf("%d of %d", h.Missed, h.Misses)
		rows = append(rows, []string{h.Node, h.Host, h.Interface, h.State, missed, timeText(&h.Since), strings.Join(h.Addresses, " ")})
	}
	b.table("HOST CHECK\tADDRESS\tINTERFACE\tSTATE\tMISSED\tSINCE\tOWNS", rows, "SINCE", "INTERFACE")

	rows = nil
	for _, t := range s.Transitions[max(len(s.Transitions)-shownTransitions, 0):] {
		rows = append(rows, []string{t.Time.Format("2006-01-02T15:04:05.000Z07:00"), t.VIP, t.From, t.To, t.Reason})
	}
	b.table("TRANSITION\tVIP\tFROM\tTO\tREASON", rows)
	return b.Bytes()
}

// writePools writes the pools, the addresses that services have from them, and the ignored tags.
func writePools(b *sheet, s *status.Snapshot) {
	var pools, asked, ignored [][]string
	for _, p := range s.Pools {
		pools = append(pools, []string{p.Name, strings.Join(p.Services, " "), strings.Join(p.Addresses, " ")})
	}
	for _, a := range s.Addresses {
		if a.Service != "" {
			asked = append(asked, []string{a.Service, a.Pool, a.VIP})
		}
	}
	for _, i := range s.IgnoredTags {
		ignored = append(ignored, []string{i.Tag, i.Service, i.Reason})
	}
	b.table("POOL\tSERVICES\tADDRESSES", pools)
	b.table("SERVICE\tPOOL\tVIP", asked)
	b.table("IGNORED TAG\tSERVICE\tREASON", ignored)
}

// consulText is what the agent knows of Consul, in one line.
func consulText(s *status.Snapshot, now time.Time) string {
	var texts []string
	c := s.Consul
	switch {
	case c.Answers:
		texts = append(texts, "answers")
	case c.FailingSince != nil:
		texts = append(texts, fmt.Sprintf("no answer for %s: %s", tenths(now.Sub(*c.FailingSince)), c.Error))
	default:
		texts = append(texts, "no answer yet")
	}
	if c.LastContact != nil {
		texts = append(texts, fmt.Sprintf("last contact %s ago", tenths(now.Sub(*c.LastContact))))
	}
	return strings.Join(append(texts, sessionText(s)), "; ")
}

// sessionText says what the session, or the lack of one, means for the addresses.
func sessionText(s *status.Snapshot) string {
	c := s.Consul
	kept := s.Kept()
	outlasting := s.Outlasting()
	switch {
	case c.Session == "" && kept > 0:
		return fmt.Sprintf("no session, and this host serves %d without a lock", kept)
	case c.Session == "" && c.Answers && c.Error != "":
		return "no session, so no address may be held: " + c.Error
	case c.Session == "" && s.FailsOver():
		return "no session, so this host can take an address only by failover"
	case c.Session == "":
		return "no session, so no address may be held"
	case outlasting == 0:
		return fmt.Sprintf("session %s, without another answer addresses may be held for %s", c.Session, leftText(c.HoldLeft))
	case outlasting < len(s.Addresses):
		return fmt.Sprintf(`session %s, without another answer addresses with on_outage = "release" may be held for %s`, c.Session, leftText(c.HoldLeft))
	}
	return fmt.Sprintf("session %s, and addresses stay up without another answer", c.Session)
}

// holdText is how long this host serves an address without another answer from Consul.
func holdText(a status.Address) string {
	if a.OnOutage != "" && (a.HoldLeft != nil || a.Unlocked() != "") {
		return "no limit"
	}
	return leftText(a.HoldLeft)
}

// tenths is a duration for people.
func tenths(d time.Duration) string { return max(d, 0).Round(100 * time.Millisecond).String() }

func leftText(m *status.Milliseconds) string {
	if m == nil {
		return ""
	}
	return tenths(m.Duration())
}

// ownerText is the node that has the address, as far as this host knows. Without Consul the keys may be old.
func ownerText(s *status.Snapshot, a status.Address) string {
	switch {
	case a.Unlocked() != "":
		return s.Node
	case a.Owner != "" && a.Owner != s.Node && !s.Consul.Answers:
		return a.Owner + " (last known)"
	case a.Owner != "" || a.Lock == kv.StatusFree:
		return a.Owner
	case a.Lock == kv.StatusForeign:
		return anotherProgram
	}
	return a.Lock
}

func fitText(fitness string) string {
	switch fitness {
	case status.Fit:
		return "yes"
	case status.NotFit:
		return "no"
	}
	return fitness
}

// noteText lists what an address waits for, its failures, why this host cannot serve it, and its note.
func noteText(a status.Address, now time.Time) string {
	var texts []string
	switch {
	case a.WaitingSince == nil:
	case strings.Contains(a.Note, a.Waiting):
		texts = append(texts, "waiting for "+tenths(now.Sub(*a.WaitingSince)))
	default:
		texts = append(texts, fmt.Sprintf("waiting for %s: %s", tenths(now.Sub(*a.WaitingSince)), a.Waiting))
	}
	if why := a.Unlocked(); why != "" {
		texts = append(texts, why)
	}
	untold := func(reason string) bool { return !strings.Contains(a.Note, reason) } // false for none
	if untold(a.Failing) {
		texts = append(texts, "failing: "+a.Failing)
	}
	if untold(a.Ineligible) {
		texts = append(texts, "not eligible: "+a.Ineligible)
	}
	if a.BackoffLeft != nil {
		texts = append(texts, "next try in "+leftText(a.BackoffLeft))
	}
	if untold(a.Unfit) && a.Unfit != a.Ineligible {
		texts = append(texts, "not fit: "+a.Unfit)
	}
	if a.Note != "" {
		texts = append(texts, a.Note)
	}
	return strings.Join(texts, "; ")
}
