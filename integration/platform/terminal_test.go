package platform

// The terminal of an operator, who sits at the first host of a recipe.

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"slices"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// ssh stands in for the client, because the lab has no sshd. Like ssh it reads all its input, unless it has -n.
const ssh = `#!/bin/sh
if [ "$1" = -n ]; then
	exec </dev/null
	shift
fi
host=${1#root@}
shift
exec curl -sS --fail-with-body --connect-timeout 10 --data-urlencode "command=$*" --data-urlencode input@- "http://$host:22/"
`

// allowsSSH lets the first system run commands on each host that is on the segment, until the returned function is called.
// A host also has a name in example.com.
func (r *recipe) allowsSSH() (end func()) {
	r.T.Helper()
	var servers []*http.Server
	hosts := "127.0.0.1 localhost\n"
	for _, h := range r.Servers {
		hosts += fmt.Sprintf("%s %s %[2]s.example.com\n", h.Addr, h.Name)
		// The previous call's listener can outlive its Close for a moment, probably because a process that a parallel test is
		// just starting has a copy of each socket.
		var l net.Listener
		r.Await(scene.Expect("a free port for ssh on "+h.Name, func() (err error) {
			l, err = h.Listen("tcp", netip.AddrPortFrom(h.Addr, 22).String())
			return err
		}))
		server := &http.Server{Handler: r.sshd(h)}
		servers = append(servers, server)
		go func() { _ = server.Serve(l) }() // until Close
	}
	first := r.systems[0]
	write(first, "/etc/hosts", hosts)
	write(first, "/usr/bin/ssh", ssh)
	first.Does("chmod", "+x", "/usr/bin/ssh")
	return func() {
		for _, server := range servers {
			r.NoError(server.Close())
		}
	}
}

// longestArgument is well below Linux's limit of 128 KiB for one argument, which a module of Ansible exceeds.
const longestArgument = 64 << 10

// sshd runs the commands of [ssh] on a host, without the operator's variables.
func (r *recipe) sshd(h *lab.Host) http.HandlerFunc {
	return func(w http.ResponseWriter, request *http.Request) {
		args := []string{"env", "-i", "-C", "/root", "PATH=/usr/sbin:/usr/bin",
			"sh", "-c", `command=$1; shift; printf %s "$@" | sh -c "$command"`, "sh", request.FormValue("command")}
		for part := range slices.Chunk([]byte(request.FormValue("input")), longestArgument) {
			args = append(args, string(part))
		}
		out, err := r.systemOf(h).Run(request.Context(), args...)
		if err != nil {
			w.WriteHeader(http.StatusInternalServerError)
		}
		_, _ = io.WriteString(w, out) // fails if the client has gone
	}
}

var stillOpen = regexp.MustCompile(`still open after (\d+)`)

// pastes types commands into an interactive bash or zsh, which must take another command afterwards.
func (r *recipe) pastes(shell, commands string) (output string, succeeded bool) {
	r.T.Helper()
	defer r.allowsSSH()()
	first := r.systems[0]
	write(first, "/run/pasted", commands+"echo still open after $?\n")
	interactive := map[string]string{"bash": "bash --norc --noediting -i", "zsh": "zsh -f -i -s"}[shell]
	output = r.does(first, "PS1= PS2= setsid --wait "+interactive+" </run/pasted 2>&1")
	code := stillOpen.FindStringSubmatch(output)
	r.NotNil(code, "the shell has closed: %s", output)
	return output, code[1] == "0"
}
