//go:build linux

package cli

import (
	"flag"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/cli/announce"
	"github.com/consul-vip/consul-vip/internal/cli/probe"
	"github.com/consul-vip/consul-vip/internal/system/daemon"
)

func announceHelp() string {
	return help("announce -ip=ADDRESS[/LENGTH] [options]", `
  Binds an address and announces it until SIGTERM or SIGINT, without Consul: by
  gratuitous ARP, or for IPv6 by unsolicited neighbor advertisements. Then it
  unbinds the address. If the process is killed, the kernel removes the address
  within 4 s.

  It starts only if no other machine answers for the address, and exits if another
  machine claims it. If two announcers run at the same time, the one with the
  higher MAC exits. It sends the first five announcements within 4.4 s, then one
  every interval.

  A duration is a value such as 10s or 500ms; a bare number means seconds.

  The flags of noodle work, except that --log is -log-level. Unlike in noodle, the
  newcomer yields, -arp-reply means replies only, -jitter can shorten an interval,
  and -delay precedes the bind. In place of "arping -c 4 -U", use -count=4
  -unmanaged-ip.

  Exit codes: 0 stopped, all announcements sent, or -watch=quit and another
  machine has the address, 1 failure, 2 usage, 5 another machine has the address.`, newAnnounceFlags(nil).FlagSet)
}

// announceFlags are the flags of the command, before they are checked.
type announceFlags struct {
	*flag.FlagSet
	ip, iface, mac, target, watch, logLevel    string
	interval, delay, jitter, watchDelay, wait  seconds
	request, reply, unmanaged, immediately     bool
	dieIfExists, removePreExisting, once, json bool
	count                                      int
}

func newAnnounceFlags(out io.Writer) *announceFlags {
	f := &announceFlags{FlagSet: flagSet("announce", out), interval: seconds(10 * time.Second)}
	f.StringVar(&f.ip, "ip", "", "the `address` to announce, with an optional prefix length (default: /32 or /128)")
	f.StringVar(&f.iface, "interface", "", "`interface` to announce on (default: the one whose subnet contains the address)")
	f.StringVar(&f.mac, "mac", "", "`MAC` to announce the address for (default: that of the interface)")
	f.StringVar(&f.target, "target", "", "`MAC` of the only machine to send announcements to (default: all machines)")
	f.Var(&f.interval, "interval", "`duration` between two announcements")
	f.Var(&f.delay, "delay", "`duration` to wait before starting")
	f.Var(&f.jitter, "jitter", "`duration` by which an interval may be shorter or longer (default 1s, or a tenth of an interval below 10s)")
	f.StringVar(&f.watch, "watch", string(announce.WatchFail), "`fail|quit|log|no` if another machine has the address: exit 5, exit 0, log it, or do not check")
	f.Var(&f.watchDelay, "watch-delay", "`duration` after the first announcement during which claims of other machines are ignored")
	f.BoolVar(&f.immediately, "watch-immediately", false, "watch from the start, also during -delay")
	f.Var(&f.wait, "wait", "`duration` to wait at the start for another machine to release the address")
	f.BoolVar(&f.request, "arp-request", false, "announce by gratuitous ARP requests (default: requests and replies)")
	f.BoolVar(&f.reply, "arp-reply", false, "announce by gratuitous ARP replies (default: requests and replies)")
	f.BoolVar(&f.unmanaged, "unmanaged-ip", false, "neither bind nor unbind the address")
	f.BoolVar(&f.dieIfExists, "die-if-ip-exists", false, "exit 1 if the interface already has the address; by default it is announced and stays bound")
	f.BoolVar(&f.removePreExisting, "remove-pre-existing-ip", false, "unbind the address on exit, even if another program has bound it")
	f.IntVar(&f.count, "count", 0, "exit 0 after this `number` of announcements (default: unlimited)")
	f.BoolVar(&f.once, "once", false, "the same as -count=1 -delay=0 -jitter=0 -watch=no")
	f.StringVar(&f.logLevel, "log-level", "info", "log `trace|debug|info|warn|error` and above")
	f.BoolVar(&f.json, "log-json", false, "log JSON")
	return f
}

func (c *console) runAnnounce(args []string) int {
	f := newAnnounceFlags(c.stderr)
	if err := parse(f.FlagSet, args); err != nil {
		return exitCode(err)
	}
	o, err := f.options()
	if err != nil {
		return report(c.stderr, err)
	}
	log, stderr, closeLog := daemon.OpenLog(c.stderr, hclog.LevelFromString(f.logLevel), f.json)
	defer closeLog()
	o.Logger = log
	ctx, stop := untilStopSignal()
	defer stop()
	err = announce.Run(ctx, o)
	if probe.ErrInterface(err) { // a mistake in the command line
		err = usageError(fmt.Sprintf("-interface: %v", err))
	}
	return report(stderr, err)
}

// options checks the flags, and leaves out the logger. Its errors are usageErrors that name the
// flag.
func (f *announceFlags) options() (o announce.Options, err error) {
	switch {
	case f.once:
		f.count = 1
		f.delay = 0
		f.jitter = 0
		f.watch = string(announce.WatchNo)
	case !given(f.FlagSet, "jitter"):
		f.jitter = min(seconds(time.Second), f.interval/10)
	}
	o = announce.Options{
		Interface: f.iface, Form: f.form(), Count: f.count,
		Delay: time.Duration(f.delay), Schedule: announcer.Schedule{Interval: time.Duration(f.interval), Jitter: time.Duration(f.jitter)},
		Watch: announce.Watch(f.watch), WatchDelay: time.Duration(f.watchDelay), WatchImmediately: f.immediately, Wait: time.Duration(f.wait),
		Unmanaged: f.unmanaged, DieIfExists: f.dieIfExists, RemovePreExisting: f.removePreExisting,
	}
	if err := noArguments(f.FlagSet, f.Args()); err != nil {
		return o, err
	}
	if hclog.LevelFromString(f.logLevel) == hclog.NoLevel {
		return o, usageError(fmt.Sprintf("-log-level: %q is not a log level; use trace, debug, info, warn or error", f.logLevel))
	}
	if f.ip == "" {
		return o, usageError("announce needs -ip=ADDRESS")
	}
	o.Prefix, err = config.ParseAddress(f.ip)
	if err != nil {
		return o, usageError("-ip: " + err.Error())
	}
	o.MAC, err = station("mac", f.mac)
	if err != nil {
		return o, err
	}
	o.Target, err = station("target", f.target)
	if err != nil {
		return o, err
	}
	return o, f.check(o)
}

// form is the form of gratuitous ARP.
func (f *announceFlags) form() announcer.Form {
	switch {
	case f.request && !f.reply:
		return announcer.RequestOnly
	case f.reply && !f.request:
		return announcer.ReplyOnly
	}
	return announcer.RequestAndReply
}

// station is the MAC that a flag names, nil if it is empty.
func station(name, text string) (net.HardwareAddr, error) {
	if text == "" {
		return nil, nil
	}
	mac, err := net.ParseMAC(text)
	if err != nil || !announcer.IsStation(mac) {
		return nil, usageError(fmt.Sprintf("-%s: %q is not a unicast MAC address", name, text))
	}
	return mac, nil
}

// check rejects values out of range and flags that contradict each other.
func (f *announceFlags) check(o announce.Options) error {
	switch {
	case f.interval <= 0:
		return usageError(fmt.Sprintf("-interval: must be greater than 0, got %s", f.interval))
	case f.jitter > f.interval:
		return usageError(fmt.Sprintf("-jitter: must not exceed the interval (%s), got %s", f.interval, f.jitter))
	case f.count < 0:
		return usageError(fmt.Sprintf("-count: must not be negative, got %d", f.count))
	case o.Prefix.Addr().Is6() && f.request:
		return usageError("-arp-request: applies only to IPv4 addresses")
	case o.Prefix.Addr().Is6() && f.reply:
		return usageError("-arp-reply: applies only to IPv4 addresses")
	case o.Prefix.Addr().IsLinkLocalUnicast() && o.Interface == "":
		return usageError("-ip: a link-local address needs -interface")
	case f.unmanaged && f.dieIfExists:
		return usageError("-die-if-ip-exists: cannot be combined with -unmanaged-ip, which does not change the interface")
	case f.unmanaged && f.removePreExisting:
		return usageError("-remove-pre-existing-ip: cannot be combined with -unmanaged-ip, which does not change the interface")
	case f.dieIfExists && f.removePreExisting:
		return usageError("-remove-pre-existing-ip: cannot be combined with -die-if-ip-exists")
	}
	switch o.Watch {
	case announce.WatchFail, announce.WatchQuit, announce.WatchLog, announce.WatchNo:
		return nil
	}
	return usageError(fmt.Sprintf("-watch: %q is not a mode; use fail, quit, log or no", f.watch))
}
