package main

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// keys are those of every instance: the configuration does not set a prefix.
const keys = lab.DefaultKeys

// hosts and vips are the numbers of hosts and addresses.
const (
	hosts = 3
	vips  = 10
)

// The times of the configuration.
const (
	sessionTTL, checkTTL        = 10 * time.Second, 3 * time.Second
	checkInterval, checkTimeout = 500 * time.Millisecond, 450 * time.Millisecond
	hookTimeout                 = 500 * time.Millisecond
	preemptDelay                = 2 * time.Second
)

// pairFirst and pairSecond are the numbers of the addresses in a group, one of each family.
const pairFirst, pairSecond = 1, 2

// none is not the number of any address.
const none = -1

// vipOf returns an address by its number. The families alternate, so that each has
// addresses with all settings.
func vipOf(i int) netip.Addr {
	if i%2 == 0 {
		return netip.AddrFrom4([4]byte{10, 77, 1, byte(1 + i)})
	}
	a := lab.Subnet6.Addr().As16()
	a[13], a[15] = 1, byte(1+i)
	return netip.AddrFrom16(a)
}

// allVIPs returns all addresses, by their numbers.
func allVIPs() []netip.Addr {
	var all []netip.Addr
	for i := range vips {
		all = append(all, vipOf(i))
	}
	return all
}

// configuration returns the configuration of an instance, without one of the addresses.
// The addresses differ in their settings, so that one run tries them all. The service is well
// as long as a file does not exist.
func configuration(without int, serviceDown, onOutage string) string {
	var b strings.Builder
	fmt.Fprintf(&b, `log_level = "debug"
log_json = true
consul {
  session_ttl = %q
  check_ttl = %q
}
check "service" {
  command = ["test", "!", "-e", %q]
  interval = %q
  timeout = %q
}
hook "events" {
  on = ["acquired", "pre_release", "released", "lost", "conflict", "unfit", "fit"]
  command = ["true"]
  timeout = %q
}
`, sessionTTL, checkTTL, serviceDown, checkInterval, checkTimeout, hookTimeout)
	b.WriteString(pool(strangersVIP))
	var grouped strings.Builder
	for i, vip := range allVIPs() {
		mode := ""
		if onOutage != "" && keeps(i) {
			mode = fmt.Sprintf("  on_outage = %q\n", onOutage)
		}
		switch {
		case i == without:
		case asked(i):
			b.WriteString(pool(i, settings(i), mode))
		case i == pairFirst, i == pairSecond:
			fmt.Fprintf(&grouped, "  vip %q {\n%s  }\n", vip, mode)
		default:
			fmt.Fprintf(&b, "vip %q {\n  %s\n%s}\n", vip, settings(i), mode)
		}
	}
	fmt.Fprintf(&b, "group \"pair\" {\n%s}\n", &grouped)
	return b.String()
}

var preempts = fmt.Sprintf("preempt = true\n  preempt_delay = %q", preemptDelay)

// deadMan returns the dead_man of an address. All but the last one have the default.
func deadMan(i int) time.Duration {
	if i == vips-1 {
		return 8 * time.Second
	}
	return 7 * time.Second
}

// settings returns the lines in the block of an address.
func settings(i int) string {
	switch {
	case i < 3: // the defaults
		return ""
	case i < 4:
		return `require = ["service"]`
	case i < 6:
		return preempts
	case i < 7:
		return `on_loss = "contend"`
	case i < 8:
		return `on_loss = "contend"` + "\n  " + `require = ["service"]`
	case i < 9:
		return `on_conflict = "defend"`
	}
	return fmt.Sprintf("dead_man = %q\n  announce { interval = \"1s\" }", deadMan(i))
}
