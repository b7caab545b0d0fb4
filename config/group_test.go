package config_test

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

const webGroup = `
vip "10.77.0.1" {}
group "web" {
  preempt       = true
  preempt_delay = "3s"
  require       = ["up"]
  when_none_fit = "release"
  vip "10.77.0.100" {}
  vip "fd77::100" {
    interface = "eth1"
    announce { interval = "5s" }
  }
}
vip "10.77.0.2" {}
check "up" { tcp = "127.0.0.1:80" }
hook "routes" {
  on      = ["acquired"]
  command = ["true"]
  groups  = ["web"]
}
`

func TestGroup(t *testing.T) {
	file := filepath.Join(t.TempDir(), "web.hcl")
	require.NoError(t, os.WriteFile(file, []byte(webGroup), 0o600))
	cfg, err := config.Load([]string{"CONSUL_VIP_VIP_PRIORITY=7"}, file)
	require.NoError(t, err)
	require.Empty(t, cfg.Warnings)

	var order []string
	for _, v := range cfg.VIPs {
		order = append(order, v.Addr().String()+" "+v.Group)
	}
	require.Equal(t, []string{"10.77.0.1 ", "10.77.0.100 web", "fd77::100 web", "10.77.0.2 "}, order)
	for _, v := range cfg.VIPs[1:3] {
		require.Equal(t, 7, v.Priority, "a variable is a default for groups too")
		require.Equal(t, 3*time.Second, v.PreemptDelay)
		require.Equal(t, []string{"up"}, v.Require)
		require.Equal(t, config.NoneFitRelease, v.WhenNoneFit)
	}
	require.Equal(t, "eth1", cfg.VIPs[2].Interface)
	require.Equal(t, map[string][]netip.Addr{"web": {cfg.VIPs[1].Addr(), cfg.VIPs[2].Addr()}}, config.Groups(cfg.VIPs))

	hook := cfg.Hooks[0]
	require.True(t, hook.ConcernsGroup(config.HookAcquired, "web"))
	require.False(t, hook.ConcernsGroup(config.HookReleased, "web"))
	require.False(t, hook.ConcernsGroup(config.HookAcquired, "db"))
	require.False(t, hook.Concerns(config.HookAcquired, cfg.VIPs[1].Addr()), "it runs once, not for each address")
}

func TestBadGroups(t *testing.T) {
	const a, b = "vip \"10.77.0.100\" {}\n", "vip \"10.77.0.101\" {}\n"
	group := func(name, body string) string { return "group \"" + name + "\" {\n" + body + "}\n" }
	inside := func(key string) string { return group("web", "vip \"10.77.0.100\" {\n"+key+"\n}\n") }
	hook := func(groups string) string {
		return "hook \"h\" {\ngroups = " + groups + "\non = [\"fit\"]\ncommand = [\"true\"]\n}\n" + group("web", a)
	}
	for _, tt := range []struct{ name, src, at, says string }{
		{"twice in a group", group("web", a+a), "3:5", "already defined at test.hcl:2:5"},
		{"in two groups", group("web", a) + group("db", a), "5:5", "already defined at test.hcl:2:5"},
		{"in a group and alone", group("web", a) + a, "4:5", "already defined at test.hcl:2:5"},
		{"name twice", group("web", a) + group("web", b), "4:7", `A group named "web" is already defined at test.hcl:1:7`},
		{"empty", group("web", ""), "1:7", "The group has no address"},
		{"nested", group("web", a+group("db", b)), "3:1", "cannot contain a group"},
		{"only nested", group("web", group("db", b)), "2:1", "cannot contain a group"},
		{"no name", "group {\n" + a + "}\n", "1:7", "Missing name for group"},
		{"vip without an address", group("web", "vip {}\n"), "2:5", "Missing address for vip"},
		{"an IPv4 address as name", group("10.77.0.100", a), "1:7", "is an address"},
		{"an IPv6 prefix as name", group("fd77::100/64", a), "1:7", "is an address"},
		{"almost an address as name", group("10.77.0", a), "1:7", "not only digits and dots"},
		{"a flag as name", group("-web", a), "1:7", "no dash at the start"},
		{"a space in the name", group("my web", a), "1:7", "is not a group name"},
		{"priority inside", inside("priority = 1"), "3:1", "Set priority in the group block at test.hcl:1:7"},
		{"preempt inside", inside("preempt = true"), "3:1", "Set preempt in"},
		{"preempt_delay inside", inside(`preempt_delay = "1s"`), "3:1", "Set preempt_delay in"},
		{"require inside", inside(`require = ["a"]`), "3:1", "Set require in"},
		{"when_none_fit inside", inside(`when_none_fit = "keep"`), "3:1", "Set when_none_fit in"},
		{"a key of an address outside", group("web", "interface = \"eth0\"\n"+a), "2:1", `"interface" is not expected here`},
		{"a bad value counts once", group("web", "priority = 1001\n"+a+b), "2:12", "between 0 (preferred) and 1000"},
		{"an unknown check counts once", group("web", "require = [\"a\"]\n"+a+b), "2:11", `There is no check "a"`},
		{"hook of an unknown group", hook(`["wbe"]`), "2:10", `There is no group "wbe". Did you mean "web"?`},
		{"hook of no group", hook(`[]`), "2:10", "The list is empty"},
		{"hook of a group twice", hook(`["web", "web"]`), "2:10", "listed twice"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, err := config.LoadText("test.hcl", []byte(tt.src))
			var problems *config.Error
			require.ErrorAs(t, err, &problems)
			require.ErrorContains(t, err, "the configuration has 1 problem\n\ntest.hcl:"+tt.at+": Error: ")
			require.Contains(t, problems.Diagnostics[0].Summary+" "+problems.Diagnostics[0].Detail, tt.says)
		})
	}
}
