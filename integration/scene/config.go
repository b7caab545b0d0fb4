package scene

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// The configuration of every instance, unless a test changes it.
const (
	SessionTTL = 10 * time.Second         // the least that Consul accepts
	HoldTime   = SessionTTL - time.Second // from a renewal to the hold deadline
	// The check is shorter than the default, so that the tests of a crash are.
	checkTTL = "3s"
	DeadMan  = 5 * time.Second // the least for this check
	// LongDeadMan is the longest dead_man that SessionTTL allows. An owner that gets no
	// CPU for seconds may lose its address. If a test keeps Consul from confirming the lock,
	// the long lifetime makes the hold deadline come first.
	LongDeadMan = 8 * time.Second

	// UnknownOwnerGone is how long after a proof a release still names an unknown previous owner.
	UnknownOwnerGone = DeadMan + time.Second

	// DefaultSessionTTL is what an operator gets.
	DefaultSessionTTL = 30 * time.Second

	// StopTime is how long a stop takes at most, whatever Consul does.
	StopTime = 4 * time.Second
)

const (
	// DefaultCheckTTL is the default of check_ttl, and defaultDeadMan that of dead_man. The
	// agent may be away for as long as the check lasts, from its end to when it answers.
	DefaultCheckTTL = 5 * time.Second
	defaultDeadMan  = 7 * time.Second
)

// ByDefault has the defaults of an operator instead of the shorter times of the tests.
var ByDefault = Config{DeadMan: defaultDeadMan, Consul: fmt.Sprintf("  check_ttl = %q", DefaultCheckTTL)}

// Config holds the changes that a test makes to the configuration.
type Config struct {
	SessionTTL time.Duration // 0: SessionTTL
	DeadMan    time.Duration // 0: DeadMan
	Consul     string        // more lines for the consul block; check_ttl if not here: checkTTL
	Env        []string      // of the process
	VIP        string        // more lines for every vip block
	Suffix     string        // of every address, such as "/64"
}

// HCL is a configuration in which all addresses are alike.
func (s *Scene) HCL(c Config) string {
	text := s.Head(c)
	for _, vip := range s.VIPs {
		text += blockOf(vip.String()+c.Suffix, fmt.Sprintf("dead_man = %q", cmp.Or(c.DeadMan, DeadMan)), c.VIP)
	}
	return text
}

// Head is a configuration without addresses.
func (s *Scene) Head(c Config) string {
	if !strings.Contains(c.Consul, "check_ttl") {
		c.Consul += fmt.Sprintf("\n  check_ttl = %q", checkTTL)
	}
	return fmt.Sprintf("log_level = \"debug\"\nlog_json = true\n"+
		"consul {\n  prefix = %q\n  service = %q\n  session_ttl = %q\n%s\n}\n", s.Name, s.Name, cmp.Or(c.SessionTTL, SessionTTL), c.Consul)
}

// Block is the part of a configuration that is about one address.
func Block(vip netip.Addr, lines ...string) string { return blockOf(vip.String(), lines...) }

// blockOf is Block for an address that may have a prefix length.
func blockOf(label string, lines ...string) string {
	return fmt.Sprintf("vip %q {\n%s\n}\n", label, strings.Join(lines, "\n"))
}

// GroupBlock is the part of a configuration that is about a group, with more lines for its block.
func GroupBlock(name, lines string, vips ...netip.Addr) string {
	text := fmt.Sprintf("group %q {\n%s\n", name, lines)
	for _, vip := range vips {
		text += Block(vip, fmt.Sprintf("dead_man = %q", DeadMan))
	}
	return text + "}\n"
}

// Restartable is the variable of the shipped unit that makes SIGINT a planned restart.
const Restartable = "RESTART_KILL_SIGNAL=SIGINT"

// KeepLine makes the owner of an address keep it while Consul is away.
const KeepLine = `on_outage = "keep"`

// Configure writes the configuration file of a host and returns its name.
func (s *Scene) Configure(h *lab.Host, hcl string) string {
	s.T.Helper()
	file := filepath.Join(h.Dir, s.Name+".hcl")
	s.NoError(os.WriteFile(file, []byte(hcl), 0o644))
	return file
}

// InspectionLimit is the default limit of ARP inspection.
const InspectionLimit = 15

// Capped is the configuration of an instance that stays within InspectionLimit.
var Capped = Config{Env: []string{fmt.Sprint("CONSUL_VIP_MAX_ARP_RATE=", InspectionLimit)}}
