package services

// Patroni and PostgreSQL on the hosts of a lab, behind the addresses of examples/patroni.hcl.

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// python is the interpreter for which Debian installs Patroni's modules.
const python = "/usr/bin/python3"

// The addresses of the example.
var writeAddr, readAddr = scene.Addr(10, 77, 0, 100), scene.Addr(10, 77, 0, 101)

// databaseScene is a Patroni cluster in a lab of its own.
type databaseScene struct {
	*scene.Scene
	bin     string // has PostgreSQL's programs
	dir     string // belongs to the user postgres
	patroni map[*lab.Host]*lab.Process
	// writer and reader send statements all the time; listener waits in read() at the readers' address.
	writer, reader, listener *lab.Process
}

// needsPatroni skips the test where Patroni cannot run, and returns the directory of PostgreSQL's programs.
func needsPatroni(t *testing.T) string {
	t.Helper()
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if len(servers) == 0 || exec.CommandContext(t.Context(), python, "-c", "import patroni, consul, psycopg2").Run() != nil {
		t.Skip("needs Debian's patroni, python3-consul and postgresql: run make deps")
	}
	if lab.Nested() {
		t.Skip("PostgreSQL needs the machine's own root: it runs as another user")
	}
	return filepath.Dir(servers[len(servers)-1])
}

// postgresDir returns a directory with Patroni's configuration that the user postgres can write.
func postgresDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "patroni") // only its owner may enter t.TempDir
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/patroni")))
	postgres, err := user.Lookup("postgres")
	require.NoError(t, err)
	uid, err := strconv.Atoi(postgres.Uid)
	require.NoError(t, err)
	require.NoError(t, os.Chown(dir, uid, -1))
	return dir
}

// newDatabaseScene starts a cluster on so many hosts, of which the first is the primary, and its clients.
func newDatabaseScene(t *testing.T, hosts int, hcl string) *databaseScene {
	t.Helper()
	s := &databaseScene{bin: needsPatroni(t), dir: postgresDir(t), patroni: map[*lab.Host]*lab.Process{}}
	s.Scene = scene.NewWith(t, scene.OwnLab(t, lab.Clients.Cluster()), scene.EveryAddress, writeAddr, readAddr)
	s.Name = "consul-vip" // the example has the default prefix
	for i, h := range s.Servers[:hosts] {
		s.StartFrom(h, s.Configure(h, hcl), "CONSUL_VIP_LOG_JSON=true")
		s.startPatroni(h)
		if i == 0 {
			s.AwaitWithin(4*scene.Soon, s.OwnedBy(h))
			s.sql(h, "CREATE TABLE writes (n int)")
		}
	}
	for _, h := range s.Servers[1:hosts] {
		s.AwaitWithin(4*scene.Soon, s.replicates(h))
	}
	start := func(name, address, statement string) *lab.Process {
		return s.Launch(s.Client, name, lab.Command{Args: []string{python, filepath.Join(s.dir, "client.py"), address, statement}})
	}
	s.writer = start("the writer", writeAddr.String(), "INSERT INTO writes VALUES (1)")
	s.reader = start("the reader", readAddr.String(), "SELECT 1")
	s.listener = start("the listener", readAddr.String(), "SELECT pg_sleep(3600)")
	s.serves(s.Servers[0])
	return s
}

// startPatroni starts Patroni in a PID namespace, so that PostgreSQL, which detaches itself, ends with it.
func (s *databaseScene) startPatroni(h *lab.Host) {
	s.T.Helper()
	s.patroni[h] = s.Launch(h, "Patroni", lab.Command{
		Args: []string{
			"unshare", "--pid", "--ipc", "--mount-proc", "--kill-child", "--wd=" + s.dir,
			"setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "--pdeathsig=keep",
			python, "-m", "patroni", "patroni.yml",
		},
		Env: []string{
			"HOME=" + s.dir,
			"PATRONI_NAME=" + h.Name,
			fmt.Sprintf("PATRONI_RESTAPI_CONNECT_ADDRESS=%s:8008", h.Addr),
			fmt.Sprintf("PATRONI_POSTGRESQL_CONNECT_ADDRESS=%s:5432", h.Addr),
			"PATRONI_POSTGRESQL_BIN_DIR=" + s.bin,
			"PATRONI_POSTGRESQL_DATA_DIR=" + filepath.Join(s.dir, h.Name),
			"PATRONI_POSTGRESQL_PGPASS=" + filepath.Join(s.dir, h.Name+".pgpass"),
		},
	})
}

// sql runs a statement on the server of a host.
func (s *databaseScene) sql(h *lab.Host, statement string) {
	s.T.Helper()
	s.Retry(statement, func() error {
		_, err := h.Run(s.T.Context(), lab.Command{Args: []string{filepath.Join(s.bin, "psql"), "-X", "-h", "127.0.0.1", "-U", "postgres", "-c", statement}})
		return err
	})
}

// api sends a request to the Patroni of a host. The error says that its status was not 2xx.
func (s *databaseScene) api(h *lab.Host, path string, flags ...string) error {
	_, err := h.Run(s.T.Context(), lab.Command{Args: append([]string{"curl", "-fsS", "--noproxy", "*", "http://127.0.0.1:8008" + path}, flags...)})
	return err
}

// replicates is met when a host is a replica that has caught up.
func (s *databaseScene) replicates(h *lab.Host) scene.Condition {
	return scene.Expect(h.Name+" to be a replica", func() error { return s.api(h, "/replica?lag=1MB") })
}

// latest returns what a client has reported last, and from which host.
func (s *databaseScene) latest(client *lab.Process) (result string, server *lab.Host) {
	entries := client.Entries()
	if len(entries) == 0 {
		return "nothing", nil
	}
	last := entries[len(entries)-1]
	return last.Message(), s.HostNamed(last.Get("server"))
}

// reports is met when a client's latest result is from a host that where accepts.
func (s *databaseScene) reports(client *lab.Process, want string, where func(*lab.Host) bool) scene.Condition {
	return scene.Expect(fmt.Sprintf("a client to report %q from the right host", want), func() error {
		if result, server := s.latest(client); result != want || !where(server) {
			return errors.New(client.String())
		}
		return nil
	})
}

func is(h *lab.Host) func(*lab.Host) bool    { return func(o *lab.Host) bool { return o == h } }
func isNot(h *lab.Host) func(*lab.Host) bool { return func(o *lab.Host) bool { return o != h } }

// serves requires that the writer reaches the primary and the readers one replica, which it returns.
func (s *databaseScene) serves(primary *lab.Host) (replica *lab.Host) {
	s.T.Helper()
	s.AwaitWithin(2*scene.Soon, s.reports(s.writer, "succeeds", is(primary)))
	s.AwaitWithin(2*scene.Soon, s.reports(s.reader, "succeeds", func(h *lab.Host) bool { replica = h; return h != primary }))
	s.Await(s.reports(s.listener, "connected", is(replica)))
	s.Await(s.Addresses.AllOn(primary, writeAddr))
	s.Await(s.Addresses.AllOn(replica, readAddr))
	return replica
}

// failsOver requires that the writer reaches a new primary, which it returns.
func (s *databaseScene) failsOver(old *lab.Host) (primary *lab.Host) {
	s.T.Helper()
	s.AwaitWithin(4*scene.Soon, s.reports(s.writer, "succeeds", func(h *lab.Host) bool { primary = h; return h != old }))
	s.serves(primary)
	return primary
}
