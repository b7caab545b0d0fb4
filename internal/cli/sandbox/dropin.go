package sandbox

import (
	"os"
	"path"
	"strings"
)

// DropIn is a file of the examples that changes the unit.
type DropIn string

// The drop-ins for consul-vip.service.
const (
	SeeProcesses   DropIn = "see-processes.conf"
	WithoutSandbox DropIn = "without-sandbox.conf"
)

// Install returns the shell command that applies the drop-in. It takes the file that was installed with this program, or
// else that of the packages. It does not start an agent that is not running.
func (d DropIn) Install() string {
	const examples = "/share/doc/consul-vip/examples/"
	program, _ := os.Executable() // PREFIX/bin/consul-vip
	file := path.Join(program, "../..", examples, string(d))
	if _, err := os.Stat(file); err != nil || strings.ContainsAny(file, " '\"$") {
		file = "/usr" + examples + string(d)
	}
	return "install -D -m 644 -t /etc/systemd/system/consul-vip.service.d " + file + " && systemctl daemon-reload && systemctl try-restart consul-vip"
}
