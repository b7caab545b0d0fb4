package keepalived

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

// files returns a file system from pairs of a name below /etc/k and a text.
func files(pairs ...string) fstest.MapFS {
	all := fstest.MapFS{}
	for i := 0; i < len(pairs); i += 2 {
		all["etc/k/"+pairs[i]] = &fstest.MapFile{Data: []byte(pairs[i+1])}
	}
	return all
}

func TestInclude(t *testing.T) {
	root := files("1.conf", "priority 1", "2.conf", "\ufeffpriority 2\r\n", "d/3.conf", "priority 3", "d/4.conf", "priority 4",
		"d/.9.conf", "priority 9", "d/nested", "include 3.conf", "d/pwd", "include ${_PWD}/../1.conf", "defines", "$P=5", "vmac", "\nuse_vmac")
	root["etc/k/program"] = &fstest.MapFile{Data: []byte("priority 9"), Mode: 0o755}
	tests := map[string]struct {
		lines    string
		priority int
		warning  string
	}{
		"relative":        {"include 1.conf", 1, ""},
		"absolute":        {"includer /etc/k/2.conf", 2, ""},
		"in order":        {"include d/*.conf", 4, ""},
		"not hidden":      {"include d/*9.conf", 100, ""},
		"directories":     {`include */[\!4].conf`, 3, ""},
		"alternatives":    {"include {2,1}.conf", 1, ""},
		"from an include": {"include d/nested", 3, ""},
		"its directory":   {"include d/pwd", 1, ""},
		"twice":           {"include 1.conf\ninclude 2.conf\ninclude 1.conf", 1, ""},
		"definition":      {"include defines\npriority $P", 5, ""},
		"condition":       {"@h1 include 1.conf\n@h2 include 2.conf", 1, ""},
		"missing":         {"include {1,none}.conf", 1, "main.conf: line 3: Warning: include: {1,none}.conf does not exist here."},
		"no directory":    {"include none/*", 100, "line 3: Warning: include: none/* does not exist here."},
		"directory":       {"include d", 100, "line 3: Warning: include: d is left out"},
		"executable":      {"include program", 100, "line 3: Warning: include: program is left out"},
		"its warning":     {"include vmac", 100, "vmac: line 2: Warning: use_vmac"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			got := imported(t, inInstance(test.lines), root)
			assert.Equal(t, ownerPriority-test.priority, load(t, got).VIPs[0].Priority)
			if test.warning == "" {
				assert.Empty(t, got.Warnings)
			} else if assert.Len(t, got.Warnings, 1) {
				assert.Contains(t, got.Warnings[0].String(), test.warning)
			}
		})
	}
}

func TestErrorInInclude(t *testing.T) {
	_, err := Import(inInstance("include a"), source(files("a", "\npriority")))
	require.ErrorContains(t, err, "line 2 of a: priority")
}

func TestLimits(t *testing.T) {
	root := files("a", "include b", "b", "include a", "large", strings.Repeat("#", MaxSize/2), "huge", strings.Repeat("#", MaxSize+1))
	root["etc/k/fifo"] = &fstest.MapFile{Mode: fs.ModeNamedPipe}
	for n := range maxDepth + 1 {
		root[fmt.Sprint("etc/k/", n)] = &fstest.MapFile{Data: fmt.Appendf(nil, "include %d\ninclude %[1]d", n+1)}
	}
	var instances, links strings.Builder
	for n := range maxBlocks + 1 {
		fmt.Fprintln(&instances, "vrrp_instance", n)
		fmt.Fprintf(&links, "eth%d\n", n)
	}
	doubling := "$D0=\n"
	for n := range 30 {
		doubling += fmt.Sprintf("$D%d=\\\n$D%d\\\n$D%[2]d\n", n+1, n)
	}
	tests := map[string]struct{ src, want string }{
		"one file":        {"include huge", "line 1: include huge: larger than the size limit of 4 MiB"},
		"all files":       {"include large\ninclude large", "the file and its includes exceed the limit of 4194304 bytes"},
		"named pipe":      {"include fifo", "line 1: include fifo: not a regular file"},
		"cycle":           {"include a", "line 1 of b: include a: the file includes itself"},
		"deep includes":   {"include 0", "the includes exceed the limit of 32 levels"},
		"many includes":   {"include 5", "the includes exceed the limit of 20000 file names"},
		"alternatives":    {"include " + strings.Repeat("{x,y}", 99), "the includes exceed the limit of 20000 file names"},
		"line":            {strings.Repeat("x", maxLine+1), "line 1: the line exceeds the limit of 4096 bytes"},
		"blocks":          {strings.Repeat("a {\n", 100_000), "line 33: the blocks exceed the limit of 32 levels"},
		"directives":      {strings.Repeat("a\n", maxDirectives+1), "the limit of 100000 keywords"},
		"scripts":         {strings.Repeat("notify /bin/a\n", maxScripts/10), "the lines with scripts exceed the limit of 524288 bytes"},
		"instances":       {instances.String(), "line 10001: the configuration exceeds the limit of 10000 instances"},
		"checks":          {inInstance("track_interface {\n" + links.String() + "}"), "the limit of 10000 checks"},
		"group":           {instanceOf(0, maxGroup+1), "line 1: the group exceeds the limit of 10000 addresses"},
		"self-reference":  {"$A=$A\n$A", "line 2: the definitions exceed the limit of 32 levels"},
		"doubling":        {doubling + "$D30", "the definitions expand beyond the limit of 4194304 bytes"},
		"wide definition": {"$A=\\\n" + strings.Repeat("a\\\n", 1<<19) + "\n" + strings.Repeat("${A}", 1000), "the definitions expand beyond"},
		"warnings":        {strings.Repeat("virtual_server\n", maxDirectives-3) + inInstance(""), "the result exceeds the limit"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := Import(test.src, source(root))
			require.ErrorContains(t, err, test.want)
		})
	}
}

// instanceOf returns an instance with many addresses, each with all keys that import writes.
func instanceOf(number, addresses int) string {
	text := fmt.Appendf(nil, "vrrp_instance I%d {\ninterface eth0\ngarp_master_refresh 5\nvirtual_ipaddress {\n", number)
	for n := range addresses {
		text = fmt.Appendf(text, "        fd77::%x:%x/64 dev eth0\n", number+1, n)
	}
	return string(text) + "}\n}\n"
}

func TestManyAddresses(t *testing.T) {
	var text string
	for n := range 5 {
		text += instanceOf(n, maxGroup)
	}
	got, err := Import(text, source(nil))
	require.NoError(t, err)
	cfg, err := config.Texts{"converted.hcl": got.HCL}.Load(nil, "converted.hcl")
	require.NoError(t, err)
	assert.Equal(t, 50_000, len(cfg.VIPs))
}

// FuzzImport checks that Import either refuses a file and the two that it may include, or returns
// a configuration that consul-vip accepts.
func FuzzImport(f *testing.F) {
	samples, err := filepath.Glob("testdata/*.conf")
	require.NoError(f, err)
	for _, sample := range samples {
		src, err := os.ReadFile(sample)
		require.NoError(f, err)
		f.Add(string(src), "", "")
	}
	f.Add("$A=$A$A\n$A", "", "")
	f.Add("include a\n"+inInstance("include {d/*,a}"), scripts, "track_script {\nw\ns\n}")
	f.Add("include *", "include d/b", "include ../*")
	f.Add("include a\ninclude d/?\n}", "$I=vrrp_instance\n$I A {", "virtual_ipaddress { 10.77.0.1 }")
	f.Add(withProcess("process 'a b'")+inGroup(`notify "'a b' \xff"`, "", ""), "", "")
	f.Fuzz(func(t *testing.T, main, a, b string) {
		if result, err := Import(main, source(files("main.conf", main, "a", a, "d/b", b))); err == nil {
			load(t, result)
		}
	})
}
