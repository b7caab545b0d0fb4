package keepalived

import (
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/internal/cli/sandbox"
)

// stopFinder finds the scripts that move an address by stopping keepalived. The agent does not notice that.
type stopFinder struct {
	source Source
	files  map[string]bool // whether each script that was read stops keepalived
}

// stops reports whether a command line stops keepalived, or a script in it that can be read here.
func (f stopFinder) stops(s script) bool {
	_, stops := sandbox.StopsKeepalived(s.text)
	for _, dir := range []string{f.source.Dir, "/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin"} {
		stops = stops || !path.IsAbs(s.args[0]) && f.inFile(path.Join(dir, s.args[0]))
	}
	return stops || f.inFile(s.args[0]) || slices.ContainsFunc(strings.Fields(strings.Join(s.args[1:], " ")), f.inFile)
}

// inFile reports whether a word is the absolute path of a script that stops keepalived.
func (f stopFinder) inFile(name string) bool {
	name = path.Clean(name)
	if _, read := f.files[name]; !read && path.IsAbs(name) {
		_, f.files[name] = sandbox.StopsKeepalived(readScript(f.source.Root, inRoot(name)))
	}
	return f.files[name]
}

// readScript returns the beginning of a script, or nothing for any other file. keepalived needs no #! line.
func readScript(root fs.FS, name string) string {
	info, err := fs.Stat(root, name)
	if err != nil || !info.Mode().IsRegular() {
		return ""
	}
	file, err := root.Open(name)
	if err != nil {
		return ""
	}
	defer file.Close()
	read, _ := io.ReadAll(io.LimitReader(file, min(info.Size(), maxSearched))) // a file in /proc has no size, and may block
	text := string(read)
	if strings.HasPrefix(text, "#!") || path.Ext(name) == ".sh" || info.Mode()&0o111 != 0 && !strings.Contains(text, "\x00") {
		return text
	}
	return ""
}

// reviewServer warns of the scripts that a virtual_server runs when a service fails. Such a block often balances nothing, and
// is only the check of this host.
func (f stopFinder) reviewServer(notes *comment, block *directive) {
	const advice = "the address never leaves a dead service. Add a tcp check of the service's port on this host, and require it"
	for _, d := range block.block {
		f.reviewServer(notes, d)
		if d.keyword() != "notify_down" && d.keyword() != "quorum_down" {
			continue
		}
		if s, err := parseScript(d); err == nil && f.stops(s) {
			notes.warn(d, "the script stops keepalived, which no longer moves anything, so %s", advice)
		} else {
			notes.warn(d, "the agent does not run the script. If it moves the address by stopping keepalived, %s", advice)
		}
	}
}
