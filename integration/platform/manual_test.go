package platform

// Pages of the manual that tests follow.

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/scene"
)

// codeBlock is a fenced block of a page, without its last newline.
type codeBlock struct{ language, text string }

var fenced = regexp.MustCompile("(?s)```(\\w+)\n(.*?)\n```")

// codeBlocks returns the blocks of a page below docs that name their language. With "PAGE#HEADING" it returns those
// of one section, up to the next heading of the second level.
func codeBlocks(t *testing.T, name string) (blocks []codeBlock) {
	t.Helper()
	file, heading, isSection := strings.Cut(name, "#")
	text := scene.ReadFile(t, "../..", "docs", file)
	if isSection {
		_, rest, found := strings.Cut(text, "## "+heading+"\n")
		require.True(t, found, "%s lacks the heading %q", file, heading)
		text, _, _ = strings.Cut(rest, "\n## ")
	}
	for _, found := range fenced.FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, codeBlock{found[1], found[2]})
	}
	return blocks
}

// manualPage hands out the blocks of a page in their order.
type manualPage struct {
	t      *testing.T
	blocks []codeBlock // those that are left
}

// openPage reads a page. A test that passes must have taken all its blocks.
func openPage(t *testing.T, name string) *manualPage {
	t.Helper()
	p := &manualPage{t, codeBlocks(t, name)}
	t.Cleanup(func() {
		if !t.Failed() && !t.Skipped() {
			require.Empty(t, p.blocks, "blocks of %s that were not used", name)
		}
	})
	return p
}

// next returns the next block, which must begin with a text.
func (p *manualPage) next(begins string) string {
	p.t.Helper()
	require.NotEmpty(p.t, p.blocks, "the page ends before %q", begins)
	text := p.blocks[0].text
	p.blocks = p.blocks[1:]
	require.True(p.t, strings.HasPrefix(text, begins), "expected the page to go on with %q, saw %q", begins, text)
	return text + "\n"
}

// file returns the next block, whose first line must be a comment with this path.
func (p *manualPage) file(path string) string {
	p.t.Helper()
	return p.next("# " + path + "\n")
}
