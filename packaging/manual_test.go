package packaging_test

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	fencedCode   = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	heading      = regexp.MustCompile(`(?m)^#+ (.*)`)
	punctuation  = regexp.MustCompile(`[^\w\- ]`)
	externalURL  = regexp.MustCompile(`https?://[^\s)]*`)
	markdownLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	// pagePath is how messages, comments and shipped files name a page.
	pagePath = regexp.MustCompile(`docs/[\w/-]+\.md(#[\w-]+)?`)
)

// tree has the text of each file by its path from the root. A folder has an empty text.
type tree map[string]string

// sourceTree reads the repository, without what builds and tests leave there and without the files of earlier releases.
func sourceTree(t *testing.T) tree {
	t.Helper()
	root, files := os.DirFS(".."), tree{}
	skipped := []string{".git", "bin", "dist", "config/testdata/released"}
	require.NoError(t, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		var text []byte
		switch {
		case err != nil:
		case entry.IsDir() && slices.Contains(skipped, name):
			return fs.SkipDir
		case entry.Type().IsRegular() && path.Ext(name) != ".log":
			text, err = fs.ReadFile(root, name)
		}
		files[name] = string(text)
		return err
	}))
	return files
}

// links returns what a file refers to, as paths from the root with an optional anchor.
func (files tree) links(name string) (links []string) {
	if !strings.Contains(files[name], ".md") && path.Ext(name) != ".md" {
		return nil
	}
	text := externalURL.ReplaceAllString(files[name], "")
	if path.Ext(name) == ".md" {
		for _, link := range markdownLink.FindAllStringSubmatch(fencedCode.ReplaceAllString(text, ""), -1) {
			if strings.HasPrefix(link[1], "#") {
				links = append(links, name+link[1])
			} else {
				links = append(links, path.Join(path.Dir(name), link[1]))
			}
		}
	}
	text = strings.ReplaceAll(text, `\-`, "-") // as manual pages write a hyphen
	return append(links, pagePath.FindAllString(text, -1)...)
}

// has reports whether a link leads to a file, and to a heading if it names one. Anchors are GitHub's, also on the site.
func (files tree) has(link string) bool {
	name, anchor, _ := strings.Cut(link, "#")
	text, exists := files[name]
	if anchor == "" {
		return exists
	}
	headings := heading.FindAllStringSubmatch(fencedCode.ReplaceAllString(text, ""), -1)
	return slices.ContainsFunc(headings, func(h []string) bool {
		return strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-") == anchor
	})
}

func (files tree) deadLinks() (dead []string) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		for _, link := range files.links(name) {
			if !files.has(link) {
				dead = append(dead, name+": "+link)
			}
		}
	}
	return dead
}

func TestDeadLinksAreFound(t *testing.T) {
	files := tree{
		"docs/a-b.md": "# The `top`\n```\n# code\n```\n[ok](#the-top) [dead](#code) [ok](../main.go) [dead](gone.md)",
		"main.go":     `"see docs/a-b.md#the-top, docs/a-b.md#bottom and https://example.com/docs/other.md"`,
		"page.1":      `docs/a\-b.md docs/a\-c.md`,
	}
	require.Equal(t, []string{
		"docs/a-b.md: docs/a-b.md#code", "docs/a-b.md: docs/gone.md", "main.go: docs/a-b.md#bottom", "page.1: docs/a-c.md",
	}, files.deadLinks())
}

// TestLinks follows the links of all pages, and the paths in messages, alerts, jobs, units and manual pages.
func TestLinks(t *testing.T) {
	files := sourceTree(t)
	files["packaging/manual_test.go"] = "" // has dead ones on purpose
	require.Empty(t, files.deadLinks())
}

func TestEveryPageIsListed(t *testing.T) {
	files := sourceTree(t)
	index := files.links("docs/index.md")
	isPage := regexp.MustCompile(`^docs/((?:start|guides|recipes|reference|internals)/.*\.md)$`)
	for name := range files {
		if page := isPage.FindStringSubmatch(name); page != nil {
			assert.Contains(t, index, name, "the index")
			assert.Contains(t, files["packaging/site/mkdocs.yml"], ": "+page[1]+"\n", "the site's menu")
		}
	}
}

const architecture = "docs/internals/architecture.md"

// TestDiagramHasEveryPackage reads the diagrams, in which a folder begins a line, and "/name" is a package below it.
func TestDiagramHasEveryPackage(t *testing.T) {
	files := sourceTree(t)
	diagrams := strings.Join(fencedCode.FindAllString(files[architecture], -1), "\n")
	shown, folder := map[string]bool{}, ""
	for _, word := range regexp.MustCompile(`(?m)^\w\S*| /\S+`).FindAllString(diagrams, -1) {
		below, isBelow := strings.CutPrefix(word, " ")
		if !isBelow {
			folder, below = word, ""
		}
		shown[folder+below] = true
		assert.True(t, files.has(folder+below), "%s shows %s, which does not exist", architecture, folder+below)
	}
	for name := range files {
		if path.Ext(name) == ".go" && !strings.Contains(name, "/testdata/") {
			require.True(t, shown[path.Dir(name)], "%s lacks the package %s", architecture, path.Dir(name))
		}
	}
}

// TestTour finds each function of the tour in the file that its link names.
func TestTour(t *testing.T) {
	files := sourceTree(t)
	stops := regexp.MustCompile("\\[`"+`(?:(\w+)\.)?(\w+)`+"`"+`\]\(\.\./\.\./(\S+\.go)\)`).FindAllStringSubmatch(files[architecture], -1)
	require.NotEmpty(t, stops)
	for _, stop := range stops {
		receiver, function, file := stop[1], stop[2], stop[3]
		declaration := "func " + function + "("
		if receiver != "" {
			declaration = fmt.Sprintf("%s) %s(", receiver, function)
		}
		assert.True(t, strings.Contains(files[file], declaration), "there is no %s", stop[0])
	}
}
