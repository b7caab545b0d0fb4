package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

// badSources are configurations with one problem each, its position, and some words of
// its explanation. TestGolden checks the complete text.
var badSources = []struct {
	name, src string
	at, says  string
}{
	// Keys and blocks.
	{"unknown key", atTop(`log_levl = "info"`), "1:1", `Did you mean "log_level"?`},
	{"unknown key of consul", inConsul(`adress = "127.0.0.1:8500"`), "2:1", `Did you mean "address"?`},
	{"unknown key of a vip", inVIP(`interfcae = "eth0"`), "2:1", `Did you mean "interface"?`},
	{"unknown key of announce", inAnnounce(`intervall = "10s"`), "3:1", `Did you mean "interval"?`},
	{"unknown block", inVIP(`anounce {}`), "2:1", `Did you mean "announce"?`},
	{"a token in the file", inConsul(`token = "secret"`), "2:1", `"token" is not expected here`},
	{"key for a block", atTop(`consul = {}`), "1:1", `Did you mean to define a block of type "consul"?`},
	{"block for a key", inVIP(`interface {}`), "2:1", `Did you mean to define argument "interface"?`},
	{"key twice", inVIP("priority = 1\npriority = 1"), "3:1", "already set at test.hcl:2,1-9"},
	{"block twice", atTop("consul {}\nconsul {}"), "2:1", "The first is at test.hcl:1:1"},
	{"unknown key of host_check", inHostCheck(`mises = 8`), "2:1", `Did you mean "misses"?`},
	{"host_check with a label", atTop(`host_check "eth0" {}`), "1:12", "Extraneous label for host_check"},
	{"host_check twice", atTop("host_check {}\nhost_check {}"), "2:1", "The first is at test.hcl:1:1"},
	{"host_check of a vip twice", inVIP("host_check {}\nhost_check {}"), "3:1", "The first is at test.hcl:2:1"},
	{"announce twice", inVIP("announce {}\nannounce {}"), "3:1", "The first is at test.hcl:2:1"},
	{"no vip", "log_json = true", "1:1", `for example: vip "10.77.0.100" {}`},
	{"nothing", "", "1:1", `for example: vip "10.77.0.100" {}`},
	{"vip without address", "vip {}", "1:5", "Missing address for vip"},
	{"vip with two labels", `vip "10.77.0.100" "eth0" {}`, "1:19", "Extraneous label for vip"},

	// Types and expressions.
	{"text for a number", inVIP(`priority = "high"`), "2:13", "a number is required"},
	{"list for text", inVIP(`interface = ["eth0"]`), "2:13", "string required"},
	{"text for a flag", atTop(`log_json = "yes"`), "1:13", "a bool is required"},
	{"text without quotes", inVIP(`interface = eth0`), "2:13", `Did you mean "eth0"?`},
	{"word for a flag", inVIP(`preempt = yes`), "2:11", "Use true or false."},
	{"word for a number", inVIP(`priority = high`), "2:12", "Use a number."},
	{"name without quotes", inVIP(`interface = eth0.vlan`), "2:13", "A string needs quotes."},
	{"variable", inVIP(`interface = "${name}"`), "2:16", "Variables may not be used here"},
	{"unknown function", inVIP(`interface = evn("X")`), "2:13", `Did you mean "env"?`},
	{"unset variable", inVIP(`interface = env("TEST_UNSET")`), "2:18", "TEST_UNSET is not set"},
	{"env with two defaults", inVIP(`interface = env("A", "b", "c")`), "2:28", "at most one default"},

	// Names.
	{"log level", atTop(`log_level = "warning"`), "1:13", `not one of "trace", "debug", "info", "warn", "error"`},
	{"log level typo", atTop(`log_level = "debgu"`), "1:13", `Did you mean "debug"?`},
	{"on_conflict", inVIP(`on_conflict = "deffend"`), "2:15", `Did you mean "defend"?`},
	{"on_loss", inVIP(`on_loss = "Content"`), "2:11", `Did you mean "contend"?`},
	{"takeover", inVIP(`takeover = "prob"`), "2:12", `Did you mean "probe"?`},
	{"node name empty", atTop(`node_name = ""`), "1:13", "Remove the key"},
	{"node name with slash", atTop(`node_name = "rack/h1"`), "1:13", "is not a node name"},
	{"node name that is a dash", atTop(`node_name = "-"`), "1:13", "at least one letter or digit"},
	{"node name that is a path", atTop(`node_name = ".."`), "1:13", "is not a node name"},
	{"data_dir relative", atTop(`data_dir = "state"`), "1:12", "is not the absolute path of a directory"},
	{"socket relative", atTop(`socket = "agent.sock"`), "1:10", "is not the absolute path of a socket"},
	{"socket that is a directory", atTop(`socket = "/run/consul-vip/"`), "1:10", "is not the absolute path of a socket"},
	{"socket with a zero byte", atTop(`socket = "/run/\u0000"`), "1:10", "is not the absolute path of a socket"},
	{"socket too long", atTop(`socket = "/` + strings.Repeat("s", 107) + `"`), "1:10", "has 108 bytes; the path of a socket has at most 107"},
	{"socket off by a bool", atTop(`socket = false`), "1:10", "is not the absolute path of a socket"},
	{"interface empty", inVIP(`interface = ""`), "2:13", "Remove the key"},
	{"interface too long", inVIP(`interface = "enp0s31f6.100001"`), "2:13", "has 16 characters"},
	{"interface with slash", inVIP(`interface = "eth/0"`), "2:13", "is not an interface name"},
	{"interface with alias", inVIP(`interface = "eth0:1"`), "2:13", "is not an interface name"},
	{"interface with space", inVIP(`interface = "eth 0"`), "2:13", "is not an interface name"},
	{"interface that is a path", inVIP(`interface = ".."`), "2:13", "is not an interface name"},
	{"prefix empty", inConsul(`prefix = ""`), "2:10", "is not a key prefix"},
	{"prefix of a slash", inConsul(`prefix = "/"`), "2:10", "is not a key prefix"},
	{"prefix with an empty part", inConsul(`prefix = "a//b"`), "2:10", "is not a key prefix"},
	{"prefix with two slashes", inConsul(`prefix = "//a"`), "2:10", "is not a key prefix"},
	{"prefix with a dot", inConsul(`prefix = "a/./b"`), "2:10", "is not a key prefix"},
	{"prefix of 513 characters", inConsul(`prefix = "` + strings.Repeat("a", 513) + `"`), "2:10", "at most 512"},
	{"prefix with dots", inConsul(`prefix = "a/.."`), "2:10", "is not a key prefix"},
	{"service", inConsul(`service = "consul_vip"`), "2:11", "is not a service name"},
	{"token file empty", inConsul(`token_file = " "`), "2:14", "Remove the key"},
	{"agent address empty", inConsul(`address = ""`), "2:11", "is not the address of a Consul agent"},
	{"agent address scheme", inConsul(`address = "tcp://127.0.0.1:8500"`), "2:11", "is not the address of a Consul agent"},
	{"agent address port", inConsul(`address = "127.0.0.1:85000"`), "2:11", "is not the address of a Consul agent"},
	{"agent address half", inConsul(`address = "127.0.0.1:"`), "2:11", "is not the address of a Consul agent"},
	{"agent address without host", inConsul(`address = ":8500"`), "2:11", "is not the address of a Consul agent"},
	{"agent address socket", inConsul(`address = "unix://consul.sock"`), "2:11", "is not the address of a Consul agent"},

	{"http unknown key", atTop(`http { adress = ":9555" }`), "1:8", `Did you mean "address"?`},
	{"http address without port", atTop(`http { address = "127.0.0.1" }`), "1:18", "is not a listen address"},
	{"http address with port 0", atTop(`http { address = "127.0.0.1:0" }`), "1:18", "is not a listen address"},
	{"http address with a name", atTop(`http { address = "h1.example.com:9555" }`), "1:18", "is not a listen address"},
	{"http address as a URL", atTop(`http { address = "http://127.0.0.1:9555" }`), "1:18", "is not a listen address"},
	{"http socket relative", atTop(`http { address = "unix://http.sock" }`), "1:18", "is not the absolute path of a socket"},
	{"http socket without path", atTop(`http { address = "unix://" }`), "1:18", "is not a listen address"},
	{"http address twice", atTop("http { address = \"localhost:9555\" }\nhttp {}"), "2:1", "already listens on 127.0.0.1:9555"},
	{"http at a floating address", atTop(`http { address = "10.77.0.100:9555" }`), "1:18", "10.77.0.100 is a floating address"},

	// Numbers and durations.
	{"priority negative", inVIP(`priority = -1`), "2:12", "between 0 (preferred) and 1000"},
	{"priority too high", inVIP(`priority = 1001`), "2:12", "between 0 (preferred) and 1000"},
	{"priority a fraction", inVIP(`priority = 1.5`), "2:12", "is not an integer"},
	{"duration without unit", inConsul(`session_ttl = 30`), "2:15", `Did you mean "30s"?`},
	{"duration zero without unit", inAnnounce("jitter = 0"), "3:10", `Did you mean "0s"?`},
	{"duration of words", inConsul(`session_ttl = "a while"`), "2:15", "is not a duration"},
	{"duration past all bounds", inConsul(`session_ttl = "9999999999h"`), "2:15", "is not a duration"},
	{"session_ttl low", inConsul(`session_ttl = "9s"`), "2:15", "too short. session_ttl must be between 10s and 24h"},
	{"session_ttl high", inConsul(`session_ttl = "86401s"`), "2:15", "too long. session_ttl must be between 10s and 24h"},
	{"session_ttl negative", inConsul(`session_ttl = "-30s"`), "2:15", "too short"},
	{"check_ttl low", inConsul(`check_ttl = "1s"`), "2:13", "too short. check_ttl must be between 2s and 1m"},
	{"check_ttl high", inConsul(`check_ttl = "61s"`), "2:13", "too long. check_ttl must be between 2s and 1m"},
	{"check_ttl negative", inConsul(`check_ttl = "-1s"`), "2:13", "too short"},
	{"preempt_delay low", inVIP("preempt = true\npreempt_delay = \"10ms\""), "3:17", "too short"},
	{"preempt a word", inVIP(`preempt = "often"`), "2:12", "bool"},
	{"dead_man low", inVIP(`dead_man = "1s"`), "2:12", "too short"},
	{"dead_man at the hold's end", inVIP(`dead_man = "29s"`), "2:12", "less than 29s (session_ttl - 1s)"},
	{"dead_man of a short session", "consul {\nsession_ttl = \"10s\"\n}\n" + inVIP(`dead_man = "9s"`), "5:12", "less than 9s (session_ttl - 1s)"},
	{"dead_man of a long check_ttl", "consul {\nsession_ttl = \"10s\"\ncheck_ttl = \"8s\"\n}\n" + inVIP(`dead_man = "9s"`), "6:12", "less than 9s (session_ttl - 1s)"},
	{"dead_man without a check", "consul {\ncheck_ttl = \"0s\"\n}\n" + inVIP(`dead_man = "1s"`), "5:12", "dead_man must be at least 2s"},
	{"dead_man a fraction", inVIP(`dead_man = "7500ms"`), "2:12", "whole seconds"},
	{"host_check interval low", inHostCheck(`interval = "4ms"`), "2:12", "too short. interval must be between 5ms and 1s"},
	{"host_check interval high", inHostCheck(`interval = "1001ms"`), "2:12", "too long. interval must be between 5ms and 1s"},
	{"host_check interval without unit", inHostCheck(`interval = 25`), "2:12", `Did you mean "25ms"?`},
	{"host_check interval of a vip", inVIP("host_check {\ninterval = \"0s\"\n}"), "3:12", "too short. interval must be between 5ms and 1s"},
	{"misses low", inHostCheck(`misses = 2`), "2:10", "between 3 and 100, or 0 to disable the host check"},
	{"misses high", inHostCheck(`misses = 101`), "2:10", "between 3 and 100"},
	{"misses negative", inHostCheck(`misses = -1`), "2:10", "between 3 and 100"},
	{"misses a fraction", inHostCheck(`misses = 3.5`), "2:10", "is not an integer"},
	{"misses of a vip", inVIP("host_check {\nmisses = 1\n}"), "3:10", "between 3 and 100"},
	{"misses of words", inHostCheck(`misses = "few"`), "2:11", "a number is required"},
	{"interval low", inAnnounce(`interval = "500ms"`), "3:12", "too short. interval must be between 1s and 1h"},
	{"interval high", inAnnounce(`interval = "2h"`), "3:12", "too long. interval must be between 1s and 1h"},
	{"jitter of the interval", inAnnounce("interval = \"5s\"\njitter = \"5s\""), "4:10", "less than interval (5s)"},
	{"jitter of the default interval", inAnnounce(`jitter = "10s"`), "3:10", "less than interval (10s)"},
	{"jitter negative", inAnnounce(`jitter = "-1s"`), "3:10", "too short"},

	// Checks.
	{"check without a target", inCheck(""), "1:7", "http, tcp, command, service, interface or process"},
	{"check with two targets", inCheck("tcp = \"127.0.0.1:80\"\nhttp = \"http://127.0.0.1\""), "2:1", "The check already sets http at test.hcl:3:1"},
	{"check without a name", atTop("check {\ntcp = \"127.0.0.1:80\"\n}"), "1:7", "Missing name for check"},
	{"check name", atTop("check \"a b\" {\ntcp = \"127.0.0.1:80\"\n}"), "1:7", "is not a name"},
	{"check twice", atTop("check \"a\" {\ntcp = \"127.0.0.1:80\"\n}\ncheck \"a\" {\ntcp = \"127.0.0.1:80\"\n}"), "4:7", "at test.hcl:1:7"},
	{"unknown key of check", inTCP(`intervall = "1s"`), "3:1", `Did you mean "interval"?`},
	{"http without scheme", inCheck(`http = "127.0.0.1:8080/ping"`), "2:8", "is not an HTTP URL"},
	{"http of another scheme", inCheck(`http = "ftp://127.0.0.1"`), "2:8", "is not an HTTP URL"},
	{"tcp without port", inCheck(`tcp = "127.0.0.1"`), "2:7", "is not a host and a port"},
	{"tcp without brackets", inCheck(`tcp = "::1:443"`), "2:7", "is not a host and a port"},
	{"tcp with a path", inCheck(`tcp = "127.0.0.1:80/x"`), "2:7", "is not a host and a port"},
	{"command empty", inCheck(`command = []`), "2:11", "The list is empty"},
	{"command as a line", inCheck(`command = ["/bin/ok -q"]`), "2:11", "without a shell"},
	{"command as text", inCheck(`command = "/bin/ok"`), "2:12", "list of string required"},
	{"check service", inCheck(`service = "a b"`), "2:11", "is not a service name"},
	{"check interval low", inTCP(`interval = "99ms"`), "3:12", "too short. interval must be between 100ms and 1h"},
	{"check timeout", inTCP("interval = \"1s\"\ntimeout = \"61m\""), "4:11", "between 1ms and 1h"},
	{"check timeout zero", inTCP(`timeout = "0s"`), "3:11", "too short"},
	{"rise", inTCP(`rise = 0`), "3:8", "is not an integer between 1 and 100"},
	{"fall", inTCP(`fall = 1.5`), "3:8", "is not an integer between 1 and 100"},
	{"expect of tcp", inTCP(`expect = 200`), "3:1", "applies only to a check with http"},
	{"header of tcp", inTCP(`header = { a = "b" }`), "3:1", "applies only to a check with http"},
	{"expect nothing", inCheck("http = \"http://127.0.0.1\"\nexpect = \"\""), "3:10", "The value is empty"},
	{"header name", inCheck("http = \"http://127.0.0.1\"\nheader = { \"a b\" = \"c\" }"), "3:10", "is not the name of an HTTP header"},
	{"tcp through a vip", inCheck(`tcp = "10.77.0.100:80"`), "2:7", "10.77.0.100 is a floating address"},
	{"http through a vip", inCheck(`http = "https://10.77.0.100/ping"`), "2:8", "is a floating address"},
	{"http through an IPv6 vip", "check \"a\" {\nhttp = \"http://[fd77::100]:80/\"\n}\n" + vipBlock("fd77::100"), "2:8", "is a floating address"},
	{"require of an unknown check", "check \"traefik\" {\ntcp = \"127.0.0.1:80\"\n}\n" + inVIP(`require = ["traefk"]`), "5:11", `Did you mean "traefik"?`},
	{"require twice", "check \"a\" {\ntcp = \"127.0.0.1:80\"\n}\n" + inVIP(`require = ["a", "a"]`), "5:11", "is listed twice"},
	{"require as text", inVIP(`require = "a"`), "2:12", "list of string required"},
	{"when_none_fit", inVIP("require = []\nwhen_none_fit = \"stay\""), "3:17", `not one of "keep", "release"`},

	// Hooks.
	{"hook without events", atTop("hook \"a\" {\ncommand = [\"true\"]\n}"), "1:6", "A hook requires both on and command"},
	{"hook without a command", atTop("hook \"a\" {\non = [\"fit\"]\n}"), "1:6", "A hook requires both on and command"},
	{"hook name", inNamedHook("a b", ""), "1:6", "is not a name"},
	{"hook twice", inHook("") + "\nhook \"a\" {\non = [\"fit\"]\ncommand = [\"true\"]\n}", "7:6", `A hook named "a" is already defined at test.hcl:1:6`},
	{"hook event", atTop("hook \"a\" {\non = [\"acquird\"]\ncommand = [\"true\"]\n}"), "2:6", `Did you mean "acquired"?`},
	{"hook event twice", atTop("hook \"a\" {\non = [\"fit\", \"fit\"]\ncommand = [\"true\"]\n}"), "2:6", "is listed twice"},
	{"hook of no event", atTop("hook \"a\" {\non = []\ncommand = [\"true\"]\n}"), "2:6", "the hook would never run"},
	{"hook command as a line", atTop("hook \"a\" {\non = [\"fit\"]\ncommand = [\"true -x\"]\n}"), "3:11", "without a shell"},
	{"hook timeout low", inHook(`timeout = "99ms"`), "4:11", "too short. timeout must be between 100ms and 5m"},
	{"hook timeout high", inHook(`timeout = "6m"`), "4:11", "too long. timeout must be between 100ms and 5m"},
	{"hook of no address", inHook(`vips = []`), "4:8", "Remove the key to run it for all addresses"},
	{"hook of an unknown address", inHook(`vips = ["10.77.0.9"]`), "4:8", "10.77.0.9 has no vip block"},
	{"hook of a prefix", inHook(`vips = ["10.77.0.100/32"]`), "4:8", "Use the address without it"},
	{"hook of a name", inHook(`vips = ["web"]`), "4:8", "is not an IP address"},
	{"unknown key of hook", inHook(`shell = true`), "4:1", `Unsupported argument`},

	// Addresses that are not bound.
	{"bind as text", inVIP(`bind = "no"`), "2:9", "a bool is required"},

	// Addresses.
	{"a name", vipBlock("vip.example.com"), "1:5", "is not an IP address"},
	{"half an address", vipBlock("10.77.0"), "1:5", "is not an IP address"},
	{"leading zeros", vipBlock("10.77.0.010"), "1:5", "has a leading zero"},
	{"a bad prefix length", vipBlock("10.77.0.100/33"), "1:5", "is not an IP address"},
	{"no prefix length", vipBlock("10.77.0.100/"), "1:5", "is not an IP address"},
	{"IPv6 link-local with zone", vipBlock("fe80::1%eth0"), "1:5", "has a zone"},
	{"IPv6 with zone", vipBlock("fd00::1%eth0"), "1:5", "zone"},
	{"IPv6 unspecified", vipBlock("::"), "1:5", "unspecified"},
	{"IPv6 loopback", vipBlock("::1"), "1:5", "loopback"},
	{"IPv6 multicast", vipBlock("ff02::1"), "1:5", "multicast"},
	{"IPv6 anycast", vipBlock("fd00:77::/64"), "1:5", "subnet-router anycast address of fd00:77::/64"},
	{"IPv6 prefix length 8", vipBlock("fd00::1/8"), "1:5", "Omit it to use /128"},
	{"IPv6 prefix length 129", vipBlock("fd00::1/129"), "1:5", "is not an IP address"},
	{"IPv4 in IPv6", vipBlock("::ffff:10.77.0.100"), "1:5", `Did you mean "10.77.0.100"?`},
	{"unspecified", vipBlock("0.0.0.0"), "1:5", "not a host address"},
	{"loopback", vipBlock("127.0.0.1"), "1:5", "loopback"},
	{"multicast", vipBlock("224.0.0.18"), "1:5", "multicast"},
	{"broadcast", vipBlock("255.255.255.255"), "1:5", "broadcast"},
	{"link-local", vipBlock("169.254.1.1"), "1:5", "link-local"},
	{"IPv6 link-local", vipBlock("fe80::1/64"), "1:5", `Name one, for example: interface = "eth0"`},
	{"zone and prefix length", vipBlock("fe80::1%eth1/64"), "1:5", `set interface = "eth1"`},
	{"link-local on two links", linkLocalOn("eth0") + linkLocalOn("eth1"), "2:5", "a second agent with its own prefix"},
	{"check through link-local", inCheck(`http = "http://[fe80::1%25eth0]/"`) + "\n" + linkLocalOn("eth0"), "2:8", "is a floating address"},
	{"process with a path", inCheck(`process = "/usr/sbin/haproxy"`), "2:11", `Did you mean "haproxy"?`},
	{"process with arguments", inCheck(`process = "pidof haproxy"`), "2:11", "as ps -e shows it, or use command"},
	{"process empty", inCheck(`process = " "`), "2:11", "The name is empty"},
	{"checked interface empty", inCheck(`interface = ""`), "2:13", "whose carrier counts"},
	{"interface and process", inCheck("interface = \"eth1\"\nprocess = \"haproxy\""), "3:1", "already sets interface"},
	{"network address", vipBlock("10.77.0.0/24"), "1:5", "the network address of 10.77.0.0/24"},
	{"broadcast address", vipBlock("10.77.1.255/23"), "1:5", "the broadcast address of 10.77.0.0/23"},
	{"prefix length of no subnet", vipBlock("10.77.0.100/0"), "1:5", "the minimum is 8"},
	{"twice", vipBlock("10.77.0.100") + "\n" + vipBlock("10.77.0.100"), "2:5", "at test.hcl:1:5"},
	{"twice, written differently", vipBlock("10.77.0.100/24") + "\n" + vipBlock("10.77.0.100/32"), "2:5", "at test.hcl:1:5"},
}

// atTop returns a configuration with a line at the top level.
func atTop(line string) string { return line + "\nvip \"10.77.0.100\" {}" }

func inConsul(line string) string { return atTop("consul {\n" + line + "\n}") }

func inHostCheck(line string) string { return atTop("host_check {\n" + line + "\n}") }

func inCheck(line string) string { return atTop("check \"a\" {\n" + line + "\n}") }

func inTCP(line string) string { return inCheck("tcp = \"127.0.0.1:80\"\n" + line) }

func inNamedHook(name, line string) string {
	return "hook \"" + name + "\" {\non = [\"fit\"]\ncommand = [\"true\"]\n" + line + "\n}\n" + vipBlock("10.77.0.100")
}

func inHook(line string) string { return inNamedHook("a", line) }

func inVIP(line string) string { return "vip \"10.77.0.100\" {\n" + line + "\n}" }

func inAnnounce(line string) string { return inVIP("announce {\n" + line + "\n}") }

func vipBlock(addr string) string { return `vip "` + addr + `" {}` }

func TestParseBad(t *testing.T) {
	for _, tt := range badSources {
		t.Run(tt.name, func(t *testing.T) {
			cfg, err := config.LoadText("test.hcl", []byte(tt.src))
			require.Nil(t, cfg)
			var problems *config.Error
			require.ErrorAs(t, err, &problems)
			require.Len(t, problems.Diagnostics, 1, "%v", err)
			require.ErrorContains(t, err, "the configuration has 1 problem\n\ntest.hcl:"+tt.at+": Error: ")
			diag := problems.Diagnostics[0]
			require.Contains(t, diag.Summary+" "+diag.Detail, tt.says)
		})
	}
}

// A syntax error may hide what follows. No other problem is made of that.
func TestSyntaxErrorIsTheOnlyProblem(t *testing.T) {
	const (
		vip   = "vip \"10.77.0.100\" {\nrequire = [\"web\"]\n}\n"
		hook  = "hook \"a\" {\non = [\"fit\"]\ncommand = [\"true\"]\nvips = [\"10.77.0.100\"]\n}\n"
		check = "check \"web\" {\ntcp = \"127.0.0.1:80\"\n}\n"
	)
	for _, src := range []string{
		vip + hook + "consul\n{\n}\n" + check,
		hook + check + "}\n" + vip,
		vip + hook + check + "log_level =\n",
	} {
		_, err := config.LoadText("test.hcl", []byte(src))
		var problems *config.Error
		require.ErrorAs(t, err, &problems)
		require.Len(t, problems.Diagnostics, 1, "%v", err)
	}
}

// Errors end up in logs.
func TestSecretsAreNotQuoted(t *testing.T) {
	for _, src := range []string{
		"consul {\n  token = \"c0ffee\"\n}\nvip \"10.77.0.100\" {}",
		"consul { token = \"c0ffee\" }\nvip \"10.77.0.100\" {}",
		"consul {\n  acl_token=c0ffee\n}\nvip \"10.77.0.100\" {}",
		"consul {\n  \"token\": \"c0ffee\",\n}\nvip \"10.77.0.100\" {}",
		"token = \"c0ffee",
		inTCP(`header = { Authorization = "Bearer c0ffee", X-Token = "c0ffee" }`),
		inTCP(`header = { X-Api-Key = "c0ffee", Cookie = "token=c0ffee" }`),
	} {
		_, err := config.LoadText("test.hcl", []byte(src))
		require.ErrorContains(t, err, "***", "the line is shown")
		require.NotContains(t, err.Error(), "c0ffee")
	}
	_, err := config.LoadText("test.hcl", []byte("consul {\n  token_file = \"/file\" 1\n}"))
	require.ErrorContains(t, err, "/file", "a file name is not a secret")
}
