package main

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// keepalived is Debian's keepalived with this interval between adverts and defaults
// for all else.
type keepalived struct{ advert time.Duration }

func (k keepalived) name() string    { return fmt.Sprintf("keepalived %v", k.advert) }
func (keepalived) needsConsul() bool { return false }
func (keepalived) killsAll() bool    { return true }
func (keepalived) elects() bool      { return true }

func (keepalived) restartSignal() os.Signal { return syscall.SIGTERM }

func (keepalived) serviceCheck() serviceCheck { return vrrpScript }

func (k keepalived) command(e *entry, h *lab.Host, rank int) (lab.Command, error) {
	var script []string
	if e.scenario.service {
		script = e.programs.checkScript()
	}
	return k.daemon(e.bench, h, e.id(), k.config(h, rank, e.number, e.addrs, script))
}

func (k keepalived) serve(b *bench, h *lab.Host, rank int, addrs []netip.Addr) (lab.Command, error) {
	return k.daemon(b, h, "scale", k.config(h, rank, 0, addrs, nil))
}

// daemon writes a configuration to a directory of this name, and returns how to run it. Without -G and without
// a syslog daemon, each log line would also go to the machine's console, which takes milliseconds.
func (keepalived) daemon(b *bench, h *lab.Host, name, config string) (lab.Command, error) {
	file, err := h.WriteFile(filepath.Join(name, "keepalived.conf"), []byte(config))
	dir := filepath.Dir(file)
	return lab.Command{Args: []string{
		b.programs.keepalived, "-n", "-l", "-G", "-D", "-f", file,
		"-p", filepath.Join(dir, "keepalived.pid"), "-r", filepath.Join(dir, "vrrp.pid"),
	}}, err
}

// config returns the configuration, as an administrator writes it. An interval of less
// than a second needs version 3 of the protocol. An advert has room for 255 addresses, so
// it names only the first. The instance tracks the script, if there is one.
func (k keepalived) config(h *lab.Host, rank, number int, addrs []netip.Addr, script []string) string {
	state, version := "BACKUP", 2
	if rank == 0 {
		state = "MASTER"
	}
	if k.advert < time.Second {
		version = 3
	}
	var excluded string
	if len(addrs) > 1 {
		excluded = "\tvirtual_ipaddress_excluded {\n"
		for _, addr := range addrs[1:] {
			excluded += fmt.Sprintf("\t\t%s/32 dev eth0\n", addr)
		}
		excluded += "\t}\n"
	}
	var check, tracked string
	if script != nil {
		check = fmt.Sprintf("vrrp_script service {\n\tscript %q\n\tuser root\n}\n", strings.Join(script, " "))
		tracked = "\ttrack_script {\n\t\tservice\n\t}\n"
	}
	return fmt.Sprintf(`global_defs {
	router_id %s
	vrrp_version %d
}
%svrrp_instance bench {
	state %s
	interface eth0
	virtual_router_id %d
	priority %d
	advert_int %g
	virtual_ipaddress {
		%s/32 dev eth0
	}
%s}
`, h.Name, version, check, state, 51+number, []int{150, 100, 50}[min(rank, 2)], k.advert.Seconds(), addrs[0], excluded+tracked)
}

// ready looks for the state in the log.
func (keepalived) ready(_ *entry, p *lab.Process, rank int) error {
	want := "Entering BACKUP STATE"
	if rank == 0 {
		want = "Entering MASTER STATE"
	}
	if !strings.Contains(p.String(), want) {
		return fmt.Errorf("keepalived on %s has not logged %q", p.Host.Name, want)
	}
	return nil
}
