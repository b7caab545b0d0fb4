package command_test

import (
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/internal/system/command"
	"github.com/consul-vip/consul-vip/internal/testkit/needs"
)

func needsOtherUsers(t *testing.T) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "true")
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 54321, Gid: 54322}}
	if err := cmd.Run(); err != nil {
		t.Skip("only root can change the user:", err)
	}
}

func TestRunAs(t *testing.T) {
	needsOtherUsers(t)
	daemon, err := user.Lookup("daemon")
	require.NoError(t, err)
	bin, err := user.LookupGroup("bin")
	require.NoError(t, err)
	rest := " daemon daemon " + daemon.HomeDir + " /"
	for name, want := range map[string]string{
		"daemon":                   daemon.Uid + " " + daemon.Gid + rest,
		daemon.Uid:                 daemon.Uid + " " + daemon.Gid + rest,
		"00" + daemon.Uid:          daemon.Uid + " " + daemon.Gid + rest,
		"daemon:bin":               daemon.Uid + " " + bin.Gid + rest,
		daemon.Uid + ":" + bin.Gid: daemon.Uid + " " + bin.Gid + rest,
		"54321:54322":              "54321 54322 54321 54321 / /",
	} {
		assert.NoError(t, command.VerifyUser(name), name)
		r := command.Run(t.Context(), command.Spec{User: name, Args: []string{"sh", "-c", "echo $(id -u) $(id -G) $USER $LOGNAME $HOME $(pwd -P)"}})
		assert.NoError(t, r.Err, name)
		assert.Equal(t, want, r.Output, name)
	}
}

func TestAnotherUserOpensItsOutputByName(t *testing.T) {
	needsOtherUsers(t)
	const script = "echo out >/dev/stdout; echo error >>/dev/stderr; echo both ways 1<>/dev/stdout"
	r := command.Run(t.Context(), command.Spec{User: "daemon", Args: []string{"sh", "-ec", script}})
	assert.NoError(t, r.Err)
	assert.Equal(t, "out\nerror\nboth ways", r.Output)
}

func TestUnknownUserRunsNothing(t *testing.T) {
	needsOtherUsers(t)
	for name, want := range map[string]string{
		"secret":         "for a user from LDAP write the numbers",
		"secret:bin":     "not in /etc/passwd",
		"54321":          "as UID:GID",
		"4294967296:1":   "not in /etc/passwd", // it must not wrap around to root
		"4294967295:1":   "invalid argument",   // to some system calls, -1 means no change
		"daemon:secret":  "not in /etc/group",
		"1:4294967296":   "not in /etc/group",
		"daemon:bin:adm": "not in /etc/group",
	} {
		r := command.Run(t.Context(), command.Spec{User: name, Args: []string{"echo", "ran"}})
		assert.Empty(t, r.Output, name)
		for _, err := range []error{r.Err, command.VerifyUser(name)} {
			require.ErrorContains(t, err, want, name)
			assert.NotContains(t, err.Error(), "secret")
		}
	}
}

// The test runs itself as an agent that has some of root's rights.
func TestOnlyRootWithItsCapabilitiesChangesTheUser(t *testing.T) {
	if os.Getenv("CONFINED") != "" {
		require.ErrorIs(t, command.VerifyUser("daemon"), command.ErrNoPrivilege)
		r := command.Run(t.Context(), command.Spec{User: "daemon", Args: []string{"echo", "ran"}})
		require.Error(t, r.Err)
		require.Empty(t, r.Output)
		return
	}
	needsOtherUsers(t)
	needs.Program(t, "setpriv")
	self := []string{"-test.run=^" + t.Name() + "$"}
	notRoot := exec.CommandContext(t.Context(), "/proc/self/exe", self...)
	notRoot.SysProcAttr = &syscall.SysProcAttr{
		Credential: &syscall.Credential{Uid: 54321, Gid: 54321}, AmbientCaps: []uintptr{unix.CAP_SETUID, unix.CAP_SETGID},
	}
	noCapability := exec.CommandContext(t.Context(), "setpriv", append([]string{"--bounding-set=-setuid", os.Args[0]}, self...)...)
	for _, cmd := range []*exec.Cmd{notRoot, noCapability} {
		cmd.Env = append(os.Environ(), "CONFINED=true")
		out, err := cmd.CombinedOutput()
		assert.NoError(t, err, "%s: %s", cmd, out)
	}
}

func TestAnotherUserGetsNoCredential(t *testing.T) {
	needsOtherUsers(t)
	needs.Program(t, "runuser")
	kept := []string{"WEBHOOK_URL=https://a:b@example.com", "CONSUL_VIP_HOOK_REASON=a@b", "CONSUL_HTTP_ADDR=127.0.0.1:8501", "NOMAD_CACERT=/ca.pem"}
	env := append([]string{"PATH=" + os.Getenv("PATH"), "NOMAD_ADDR=https://a:secret@127.0.0.1"}, kept...)
	for name := range strings.FieldsSeq("CONSUL_HTTP_TOKEN CONSUL_HTTP_TOKEN_FILE CONSUL_TOKEN CONSUL_HTTP_AUTH CONSUL_CLIENT_KEY " +
		"NOMAD_TOKEN NOMAD_HTTP_AUTH NOMAD_CLIENT_KEY VAULT_TOKEN VAULT_SECRET_ID") {
		t.Setenv(name, "secret")
		env = append(env, name+"=secret")
	}
	for user, prefix := range map[string][]string{"daemon": nil, "": {"runuser", "-u", "daemon", "--"}} {
		given := command.Run(t.Context(), command.Spec{User: user, Args: append(prefix, "env"), Env: env})
		assert.Subset(t, strings.Split(given.Output, "\n"), kept, prefix)
		assert.NotContains(t, given.Output, "secret", prefix)
		inherited := command.Run(t.Context(), command.Spec{User: user, Args: append(prefix, "sh", "-c", "env | grep =secret; pwd -P")})
		assert.Equal(t, "/", inherited.Output, prefix)
	}
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	t.Chdir(dir)
	assert.Equal(t, "secret "+dir, command.Run(t.Context(), command.Spec{Args: []string{"sh", "-c", "echo $NOMAD_TOKEN $(pwd -P)"}}).Output, "the agent's own user")
}
