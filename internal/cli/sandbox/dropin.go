package sandbox

import (
	"os"
	"path"
	"strings"
)

// DropIn is the file of the examples that removes the unit's sandbox.
const DropIn = "without-sandbox.conf"

// InstallDropIn returns the shell command that applies the drop-in. It takes the file that was installed with this program, or
// else that of the packages. It does not start an agent that is not running.
func InstallDropIn() string {
	const installed = "/share/doc/consul-vip/examples/" + DropIn
	program, _ := os.Executable() // PREFIX/bin/consul-vip
	file := path.Join(program, "../..", installed)
	if _, err := os.Stat(file); err != nil || strings.ContainsAny(file, " '\"$") {
		file = "/usr" + installed
	}
	return "install -D -m 644 -t /etc/systemd/system/consul-vip.service.d " + file + " && systemctl daemon-reload && systemctl try-restart consul-vip"
}
