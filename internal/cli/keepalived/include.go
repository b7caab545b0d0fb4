package keepalived

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/internal/lib/textfile"
)

// isInclude reports whether a keyword is include or one of its stricter variants.
func isInclude(keyword string) bool {
	return slices.Contains([]string{"include", "includer", "includem", "includew", "includeb", "includea"}, keyword)
}

// include reads the files that a directive names, in place of the directive.
func (e *expander) include(from *file, d *directive) error {
	paths, complete, err := e.match(from.dir, d.argument())
	if err != nil {
		return d.at.wrap(err)
	}
	if !complete {
		e.notes.warn(d, "%s does not exist here. If keepalived finds it, the result lacks its contents", d.argument())
	}
	for _, p := range paths {
		f := &file{name: strings.TrimPrefix(p, e.source.Dir+"/"), dir: path.Dir(p), parent: from}
		text, err := e.load(f, p)
		if errors.Is(err, errSkipped) {
			e.notes.warn(d, "%s is left out: %v", f.name, err)
			continue
		}
		if err != nil {
			return d.at.wrap(fmt.Errorf("include %s: %w", f.name, err))
		}
		if err := e.read(f, text); err != nil {
			return err
		}
	}
	return nil
}

var errSkipped = errors.New("keepalived skips directories and executable files")

// load returns the text of an included file.
func (e *expander) load(f *file, p string) (string, error) {
	depth := 0
	for outer := f.parent; outer != nil; outer = outer.parent {
		depth++
		if outer.name == f.name {
			return "", fmt.Errorf("the file includes itself, which exceeds the limit of %d levels", maxDepth)
		}
	}
	info, err := fs.Stat(e.source.Root, inRoot(p))
	switch {
	case depth > maxDepth:
		return "", fmt.Errorf("the includes exceed the limit of %d levels", maxDepth)
	case err != nil:
		return "", withoutPath(err)
	case !info.Mode().IsRegular() && !info.IsDir():
		return "", errors.New("not a regular file")
	case info.IsDir() || info.Mode()&0o111 != 0:
		return "", errSkipped
	}
	r, err := e.source.Root.Open(inRoot(p))
	if err != nil {
		return "", withoutPath(err)
	}
	defer r.Close()
	text, err := textfile.ReadAll(r, MaxSize)
	return string(text), withoutPath(err)
}

// match returns the absolute paths that a pattern names, as glob(3) with GLOB_BRACE does. It also
// reports whether all elements before the first wildcard exist.
func (e *expander) match(dir, pattern string) (paths []string, complete bool, err error) {
	if err := e.names.spend(1); err != nil {
		return nil, false, err
	}
	at := alternatives.FindStringIndex(pattern)
	if at == nil {
		return e.glob(dir, pattern)
	}
	complete = true
	for choice := range strings.SplitSeq(pattern[at[0]+1:at[1]-1], ",") {
		more, all, err := e.match(dir, pattern[:at[0]]+choice+pattern[at[1]:])
		if err != nil {
			return nil, false, err
		}
		paths = append(paths, more...)
		complete = complete && all
	}
	return paths, complete, nil
}

// alternatives matches {a,b} in a pattern.
var alternatives = regexp.MustCompile(`\{[^{}]*\}`)

// glob is match for a pattern without braces. Unlike [fs.Glob], it skips hidden files and stops
// at the limit.
func (e *expander) glob(dir, pattern string) (paths []string, complete bool, err error) {
	if path.IsAbs(pattern) {
		dir = "/"
	}
	paths = []string{dir}
	complete = true
	wild := false
	for element := range strings.SplitSeq(path.Clean(pattern), "/") {
		wild = wild || hasWildcard(element)
		var found []string
		for _, parent := range paths {
			children, err := e.children(parent, element)
			if err != nil {
				return nil, false, err
			}
			found = append(found, children...)
		}
		paths = found
		complete = complete && (wild || len(found) > 0)
	}
	slices.Sort(paths)
	return paths, complete, nil
}

// children returns the paths in a directory that match one element of a pattern.
func (e *expander) children(dir, element string) (paths []string, err error) {
	if !hasWildcard(element) {
		p := path.Join(dir, element)
		if _, err := fs.Stat(e.source.Root, inRoot(p)); err != nil {
			return nil, cmp.Or(denied(p, err), e.names.spend(1))
		}
		return []string{p}, e.names.spend(1)
	}
	entries, err := fs.ReadDir(e.source.Root, inRoot(dir))
	if err := cmp.Or(denied(dir, err), e.names.spend(1+len(entries))); err != nil {
		return nil, err
	}
	element = strings.ReplaceAll(element, "[!", "[^")
	for _, entry := range entries {
		hidden := strings.HasPrefix(entry.Name(), ".") && !strings.HasPrefix(element, ".")
		if ok, _ := path.Match(element, entry.Name()); ok && !hidden { // a malformed pattern matches nothing
			paths = append(paths, path.Join(dir, entry.Name()))
		}
	}
	return paths, nil
}

func hasWildcard(element string) bool { return strings.ContainsAny(element, `*?[\`) }

// denied returns an error if permission was denied: keepalived runs as root, and would read the path.
func denied(p string, err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("include %s: %w", p, fs.ErrPermission)
	}
	return nil
}

// inRoot converts an absolute path to a name in [Source.Root].
func inRoot(p string) string { return cmp.Or(strings.TrimPrefix(p, "/"), ".") }

// withoutPath removes the name in [Source.Root], which is not the one that the user wrote.
func withoutPath(err error) error {
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		return pathErr.Err
	}
	return err
}
