package main

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// consulVIP is the program of this repository, in its default configuration except for
// what the fields say.
type consulVIP struct {
	hostCheck string       // the content of the block; "": the default
	ipv6      bool         // the addresses are IPv6 ones
	onOutage  string       // "": the default
	reset     bool         // reset_connections
	check     serviceCheck // if the scenario has a service; zero: defaultCheck
}

func (c consulVIP) name() string {
	switch c {
	case fewMisses:
		return "consul-vip 8 misses"
	case quickCheck:
		return "consul-vip 5ms"
	case keeping, failingOver:
		return "consul-vip " + c.onOutage
	case overIPv6:
		return "consul-vip IPv6"
	case tutorial:
		return "consul-vip tutorial"
	case likeVRRP:
		return "consul-vip with keepalived's check"
	}
	return "consul-vip"
}
func (consulVIP) needsConsul() bool { return true }
func (consulVIP) killsAll() bool    { return true }
func (consulVIP) elects() bool      { return false }

func (consulVIP) restartSignal() os.Signal { return syscall.SIGINT }

// configuration returns the file of all hosts.
func (c consulVIP) configuration(e *entry) []byte {
	// The benchmark reads the log, so it is JSON.
	text := []byte("log_json = true\n")
	if c.hostCheck != "" {
		text = fmt.Appendf(text, "host_check {\n  %s\n}\n", strings.ReplaceAll(c.hostCheck, "  ", "\n  "))
	}
	var settings string
	if e.scenario.service {
		text = append(text, c.checkBlock(e.programs)...)
		settings = "\n  require = [\"service\"]\n"
	}
	if c.onOutage != "" {
		settings += fmt.Sprintf("\n  on_outage = %q\n", c.onOutage)
	}
	if c.reset {
		settings += "\n  reset_connections = true\n"
	}
	var blocks []byte
	for _, addr := range e.addrs {
		blocks = fmt.Appendf(blocks, "vip %q {%s}\n", addr, settings)
	}
	if e.scenario.group {
		blocks = fmt.Appendf(nil, "group \"bench\" {\n%s}\n", blocks)
	}
	return append(text, blocks...)
}

func (c consulVIP) command(e *entry, h *lab.Host, _ int) (lab.Command, error) {
	file, err := h.WriteFile("consul-vip.hcl", c.configuration(e))
	if err != nil {
		return lab.Command{}, err
	}
	// The variables are those of the shipped unit. No trial finds the saved file of another.
	command, state := e.provided.AgentCommand(file), filepath.Join(h.Dir, e.id())
	command.Env = append(command.Env, "RESTART_KILL_SIGNAL=SIGINT", "STATE_DIRECTORY="+state)
	return command, os.MkdirAll(state, 0o700)
}

func (c consulVIP) serviceCheck() serviceCheck { return cmp.Or(c.check, defaultCheck) }

// checkBlock returns the check of the web server.
func (c consulVIP) checkBlock(p programs) string {
	check := c.serviceCheck()
	body := fmt.Sprintf("http = %q", checkURL)
	if check.script {
		body = `command = ["` + strings.Join(p.checkScript(), `", "`) + `"]`
	}
	if check != defaultCheck {
		body += fmt.Sprintf("\n  interval = %q\n  timeout = %q\n  rise = %d\n  fall = %d", check.interval, check.timeout, check.rise, check.fall)
	}
	return fmt.Sprintf("check \"service\" {\n  %s\n}\n", body)
}

func (consulVIP) serve(b *bench, h *lab.Host, _ int, addrs []netip.Addr) (lab.Command, error) {
	file, err := h.WriteFile(scaleFile, []byte(scaleHCL(addrs)))
	return b.provided.AgentCommand(file), err
}

// ready looks at the logged state, and at the key by which others know the member.
func (consulVIP) ready(e *entry, p *lab.Process, rank int) error {
	want := "standby"
	if rank == 0 {
		want = "active"
	}
	states := p.States()
	for _, addr := range e.addrs {
		if got := states[addr.String()]; got != want {
			return fmt.Errorf("consul-vip on %s is in state %q for %s, not %q", p.Host.Name, got, addr, want)
		}
	}
	member, _, err := e.Cluster.Of(p.Host).API.KV().Get(lab.DefaultKeys.Member(p.Host.Name), nil)
	if err != nil {
		return err
	}
	if member == nil || member.Session == "" {
		return errors.New("consul-vip on " + p.Host.Name + " is no member yet")
	}
	return nil
}
