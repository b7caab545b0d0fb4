package keepalived

import (
	"slices"

	"github.com/consul-vip/consul-vip/internal/cli/sandbox"
)

// searcher searches command lines, and the scripts in them that are on this machine.
type searcher struct {
	sandbox.Files
	known map[string]findings // by text, because thousands of blocks may run the same script
}

// findings are what works only under keepalived.
type findings struct {
	stops     bool // keepalived, to move an address
	obstacles []sandbox.Obstacle
}

func newSearcher(s Source) searcher {
	dirs := []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin", s.Dir}
	return searcher{sandbox.Files{Root: s.Root, Dir: s.Dir, Path: dirs}, map[string]findings{}}
}

// search returns the findings in a command line and its scripts, each once.
func (r searcher) search(s script) (all findings) {
	for _, text := range append([]string{s.text}, r.Scripts(s.args)...) {
		found, known := r.known[text]
		if !known {
			rest, stops := sandbox.StopsKeepalived(text)
			found = findings{stops, sandbox.Shipped().Obstacles(rest)}
			r.known[text] = found
		}
		all.stops = all.stops || found.stops
		for _, o := range found.obstacles {
			if !slices.Contains(all.obstacles, o) {
				all.obstacles = append(all.obstacles, o)
			}
		}
	}
	return all
}

// reviewServer warns of the scripts that a virtual_server runs when a service fails. Such a block often balances nothing, and
// is only the check of this host.
func (r searcher) reviewServer(notes *comment, block *directive) {
	const advice = "the address never leaves a dead service. Add a tcp check of the service's port on this host, and require it"
	for _, d := range block.block {
		r.reviewServer(notes, d)
		if d.keyword() != "notify_down" && d.keyword() != "quorum_down" {
			continue
		}
		if s, err := parseScript(d); err == nil && r.search(s).stops {
			notes.warn(d, "the script stops keepalived, which no longer moves anything, so %s", advice)
		} else {
			notes.warn(d, "the agent does not run the script. If it moves the address by stopping keepalived, %s", advice)
		}
	}
}
