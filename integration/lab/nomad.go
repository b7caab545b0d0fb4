package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
)

// NomadPort is where every host's Nomad agent listens for HTTP, Nomad's default.
const NomadPort = 4646

// inPrivate runs a program as the first process of a PID namespace of its own, with
// its own mounts and without access to the control groups. Otherwise Nomad makes
// control groups, and its tasks, which are not children of the lab, outlive it. The
// kernel ends the tasks and removes their mounts with the namespaces. The tasks get a /run of their own.
const inPrivate = `if mountpoint -q /sys/fs/cgroup; then umount -R -l /sys/fs/cgroup; fi
mount -t tmpfs none /run; unset CONSUL_VIP_SOCKET; exec "$@"`

// restartable runs a program, and starts it again for each line that is written to the pipe $0. The shell remains the
// first process of the PID namespace, so Nomad's tasks go on meanwhile.
const restartable = `[ -p "$0" ] || mkfifo "$0"
while :; do "$@" & read -r _ <"$0"; kill $!; wait $!; done`

// freshPIDs has the PIDs of a new namespace begin above a number. Nomad 1.6.3 kills whatever has the PID of a plugin that
// it ran before the boot (hashicorp/nomad#23969), and in an empty namespace that can be one of its own threads.
const (
	freshPIDs   = "echo %d >/proc/sys/kernel/ns_last_pid\n"
	pidsPerBoot = 1000
)

// NomadConfig says how a Nomad cluster is set up.
type NomadConfig struct {
	// ConsulToken is the token of the agents, and of the commands that Run runs, for a
	// Consul with ACLs.
	ConsulToken string
	// Docker are the engines on the hosts, in the same order. Without them, jobs can use raw_exec only.
	Docker []*Engine
	// NodePools has the pool of each client that is not in the default one.
	NodePools map[*Host]string
}

// NomadCluster is a Nomad cluster with a client on each of some hosts and one
// server. All methods are safe for concurrent use.
type NomadCluster struct {
	bin    string
	config NomadConfig
	server *Host // it is a client too
	hosts  []*Host
	http   *http.Client

	agents  sync.Map // the *Process of each *Host
	reboots atomic.Int32
}

// StartNomad starts a Nomad client on each of the hosts, and the server on the first,
// and waits until each can run tasks. It must run as the machine's root, because Nomad
// gives directories to other users.
func StartNomad(ctx context.Context, bin string, config NomadConfig, hosts []*Host) (*NomadCluster, error) {
	n := &NomadCluster{
		bin: bin, config: config, server: hosts[0], hosts: hosts,
		http: &http.Client{
			Transport: &http.Transport{DialContext: hosts[0].Dial, MaxIdleConnsPerHost: 1},
			Timeout:   requestTimeout,
		},
	}
	var agents []*Process
	for _, h := range hosts {
		p, err := n.Boot(h)
		if err != nil {
			return nil, err
		}
		agents = append(agents, p)
	}
	if err := awaitEvery(ctx, startInterval, n.ready); err != nil {
		return nil, fmt.Errorf("nomad: %w; the agents wrote:\n%s", err, agents)
	}
	return n, nil
}

// allowedCapabilities are Nomad's default, and the two of consul-vip.
var allowedCapabilities = []string{
	"audit_write", "chown", "dac_override", "fowner", "fsetid", "kill", "mknod", "net_bind_service",
	"setfcap", "setgid", "setpcap", "setuid", "sys_chroot", "net_admin", "net_raw",
}

// Boot starts Nomad on a host, with the state that it had there. It does not wait for it.
func (n *NomadCluster) Boot(h *Host) (*Process, error) {
	config, i := n.agent(h), slices.Index(n.hosts, h)
	if i < len(n.config.Docker) {
		config["plugin"].(map[string]any)["docker"] = map[string]any{"config": map[string]any{
			"endpoint": "unix://" + n.config.Docker[i].Socket, "allow_caps": allowedCapabilities,
			"gc": map[string]bool{"image": false}, // else Nomad deletes the image some minutes after its last job
		}}
	}
	if pool := n.config.NodePools[h]; pool != "" {
		config["client"].(map[string]any)["node_pool"] = pool
	}
	text, err := json.Marshal(config)
	if err != nil {
		return nil, err
	}
	file, err := h.WriteFile("nomad.json", text)
	if err != nil {
		return nil, err
	}
	prepare := inPrivate
	if _, again := n.agents.Load(h); again {
		prepare = fmt.Sprintf(freshPIDs, n.reboots.Add(1)*pidsPerBoot) + prepare
	}
	p, err := h.Start(Command{Args: []string{
		"unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
		"sh", "-e", "-c", prepare, "nomad", "sh", "-c", restartable, restartPipe(h), n.bin, "agent", "-config=" + file,
	}})
	if err != nil {
		return nil, err
	}
	n.agents.Store(h, p)
	return p, nil
}

func restartPipe(h *Host) string { return filepath.Join(h.Dir, "nomad.restart") }

// Restart has Nomad on a host stop and start again, while its tasks go on. It does not wait for that.
func (n *NomadCluster) Restart(h *Host) error {
	pipe, err := os.OpenFile(restartPipe(h), os.O_WRONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer pipe.Close()
	_, err = pipe.WriteString("\n")
	return err
}

// Kill ends Nomad on a host together with its tasks, as a power cut does.
func (n *NomadCluster) Kill(h *Host) error {
	p, _ := n.agents.Load(h)
	return p.(*Process).Kill()
}

// Starts counts how often Nomad has started on a host since it was booted.
func (n *NomadCluster) Starts(h *Host) int {
	p, _ := n.agents.Load(h)
	return strings.Count(p.(*Process).Output.String(), "Nomad agent started!")
}

// LogTails returns the end of each agent's output.
func (n *NomadCluster) LogTails() string {
	const length = 2000
	var all strings.Builder
	for _, h := range n.hosts {
		p, _ := n.agents.Load(h)
		text := p.(*Process).Output.String()
		fmt.Fprintf(&all, "end of the log of Nomad on %s:\n%s\n", h.Name, text[max(len(text)-length, 0):])
	}
	return all.String()
}

// agent returns a Nomad configuration that writes only into the host's directory and
// contacts nothing outside the lab.
func (n *NomadCluster) agent(h *Host) map[string]any {
	return map[string]any{
		"name":                 h.Name,
		"data_dir":             filepath.Join(h.Dir, "nomad"),
		"bind_addr":            h.Addr.String(),
		"disable_update_check": true,
		"log_file":             filepath.Join(h.Dir, "nomad.log"),
		"server":               map[string]any{"enabled": h == n.server, "bootstrap_expect": 1},
		"client": map[string]any{
			"enabled":           true,
			"servers":           []string{fmt.Sprintf("%s:4647", n.server.Addr)},
			"network_interface": "eth0",
			"cpu_total_compute": 4000, // MHz: Nomad cannot find it out on some virtual machines
			"options": map[string]string{
				"driver.allowlist":     "raw_exec,docker",
				"fingerprint.denylist": "bridge,cni,env_aws,env_azure,env_digitalocean,env_gce,vault",
			},
		},
		"plugin": map[string]any{"raw_exec": map[string]any{"config": map[string]any{"enabled": true}}},
		"consul": map[string]any{
			"auto_advertise": false, "server_auto_join": false, "client_auto_join": false, "token": n.config.ConsulToken,
		},
	}
}

// ready returns an error unless every host's client can run tasks.
func (n *NomadCluster) ready() error {
	var nodes []struct {
		Status  string
		Drivers map[string]struct{ Healthy bool }
	}
	if err := n.Get("/v1/nodes", &nodes); err != nil {
		return err
	}
	count := 0
	for _, node := range nodes {
		if node.Status == "ready" && node.Drivers["raw_exec"].Healthy && (len(n.config.Docker) == 0 || node.Drivers["docker"].Healthy) {
			count++
		}
	}
	if count != len(n.hosts) {
		return fmt.Errorf("%d of %d clients are ready", count, len(n.hosts))
	}
	return nil
}

// Address returns the URL of the server.
func (n *NomadCluster) Address() string { return fmt.Sprintf("http://%s:%d", n.server.Addr, NomadPort) }

// Run runs a command of the nomad binary, as an operator does, and returns its standard
// output.
func (n *NomadCluster) Run(ctx context.Context, args ...string) (string, error) {
	out, err := n.server.Run(ctx, Command{
		Args: append([]string{n.bin}, args...),
		Env:  []string{"NOMAD_ADDR=" + n.Address(), "NOMAD_CLI_NO_COLOR=1", "CONSUL_HTTP_TOKEN=" + n.config.ConsulToken},
	})
	if err != nil {
		err = fmt.Errorf("%w\n%s", err, out)
	}
	return string(out), err
}

// Get reads a path of the server's HTTP API and decodes the answer into v.
func (n *NomadCluster) Get(path string, v any) error {
	answer, err := n.http.Get(n.Address() + path)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(answer.Body)
		return fmt.Errorf("nomad: %s: %s: %s", path, answer.Status, text)
	}
	return json.NewDecoder(answer.Body).Decode(v)
}

// NodeID returns the ID of a host's client.
func (n *NomadCluster) NodeID(h *Host) (string, error) {
	var nodes []struct{ ID, Name string }
	if err := n.Get("/v1/nodes", &nodes); err != nil {
		return "", err
	}
	for _, node := range nodes {
		if node.Name == h.Name {
			return node.ID, nil
		}
	}
	return "", fmt.Errorf("nomad knows no node %s", h.Name)
}

// NodeUpdates counts the evaluations of a job that changes of nodes have caused, and those of them that are over.
func (n *NomadCluster) NodeUpdates(job string) (all, over int, err error) {
	var evaluations []struct{ TriggeredBy, Status string }
	err = n.Get("/v1/job/"+job+"/evaluations", &evaluations)
	for _, e := range evaluations {
		if e.TriggeredBy == "node-update" {
			all++
			if e.Status != "pending" {
				over++
			}
		}
	}
	return all, over, err
}
