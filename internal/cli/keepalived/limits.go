package keepalived

import "fmt"

// The limits bound the time and memory of an import. keepalived has few: a definition or a file
// that refers to itself never ends there.
const (
	// MaxSize limits the bytes of a file with all its includes. 50,000 addresses take about 1 MiB.
	MaxSize = 4 << 20
	// maxExpansion limits the bytes that definitions expand to, in total.
	maxExpansion = 4 << 20
	// maxOutput limits the bytes of the result.
	maxOutput = 8 << 20
	// maxLine limits the bytes of a line without its comment. keepalived reads at most 1,023.
	maxLine = 4096
	// maxDirectives limits the keywords and list entries, each of which may become a warning.
	maxDirectives = 100_000
	// maxBlocks limits the instances, and the checks. VRRP allows 255 instances for each link and family.
	maxBlocks = 10_000
	// maxGroup limits the addresses of a group, so that its block stays within config's limit on tokens.
	maxGroup = 10_000
	// maxScripts limits the bytes of all lines with a script, which cost the most to convert.
	maxScripts = 512 << 10
	// maxDepth limits the nesting of blocks, of includes and of definitions. Real files need five.
	maxDepth = 32
	// maxNames limits the file names that includes examine, whether or not they match.
	maxNames = 20_000
)

// budget counts something up to a limit.
type budget struct {
	used, limit int
	format      string // the error, with %d for the limit
}

// spend adds n to the count, and fails once the count exceeds the limit.
func (b *budget) spend(n int) error {
	b.used += n
	if b.used > b.limit {
		return fmt.Errorf(b.format, b.limit)
	}
	return nil
}
