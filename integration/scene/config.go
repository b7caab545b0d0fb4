package scene

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/integration/lab"
)

// The shipped timings, and what follows from them.
const (
	SessionTTL = config.DefaultSessionTTL
	CheckTTL   = config.DefaultCheckTTL
	DeadMan    = config.DefaultDeadMan

	// HoldTime is the time from a renewal to the hold deadline.
	HoldTime = SessionTTL - time.Second
	// DeadManAfterBind is the longest lifetime, which the addresses of a host get for some seconds after a bind.
	DeadManAfterBind = DeadMan + 2*time.Second
	// UnknownOwnerGone is how long after a proof a release still names an unknown previous owner.
	UnknownOwnerGone = DeadManAfterBind + time.Second
	// StopTime is how long a stop takes at most, whatever Consul does.
	StopTime = 4 * time.Second
)

// Config holds the changes that a test makes to the configuration. The zero value sets no timing.
type Config struct {
	Consul string   // more lines for the consul block
	Env    []string // of the process
	VIP    string   // more lines for every vip block
	Suffix string   // of every address, such as "/64"
}

// HCL is a configuration in which all addresses are alike.
func (s *Scene) HCL(c Config) string {
	text := s.Head(c)
	for _, vip := range s.VIPs {
		text += blockOf(vip.String()+c.Suffix, c.VIP)
	}
	return text
}

// Head is a configuration without addresses.
func (s *Scene) Head(c Config) string {
	return fmt.Sprintf("log_level = \"debug\"\nlog_json = true\nconsul {\n  prefix = %q\n  service = %q\n%s\n}\n", s.Name, s.Name, c.Consul)
}

// Block is the part of a configuration that is about one address.
func Block(vip netip.Addr, lines ...string) string { return blockOf(vip.String(), lines...) }

// blockOf is Block for an address that may have a prefix length.
func blockOf(label string, lines ...string) string {
	return fmt.Sprintf("vip %q {\n%s\n}\n", label, strings.Join(lines, "\n"))
}

// GroupBlock is the part of a configuration that is about a group, with more lines for its block.
func GroupBlock(name, lines string, vips ...netip.Addr) string {
	var blocks []string
	for _, vip := range vips {
		blocks = append(blocks, Block(vip))
	}
	return Group(name, lines, blocks...)
}

// Group is GroupBlock for addresses whose blocks have lines of their own.
func Group(name, lines string, blocks ...string) string {
	return fmt.Sprintf("group %q {\n%s\n%s}\n", name, lines, strings.Join(blocks, ""))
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
