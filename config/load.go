package config

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/hashicorp/hcl/v2"

	"github.com/consul-vip/consul-vip/config/internal/bounded"
	"github.com/consul-vip/consul-vip/internal/lib/textfile"
)

// maxSize limits the bytes of all files together. 50,000 addresses with every key have 20 MB.
const maxSize = 32 << 20

// Load reads one configuration from files and directories, and what they leave out from
// the variables CONSUL_VIP_... of environ, whose entries are those of [os.Environ]. With
// [VIPsVariable] or [PoolVariable] no file is needed, and a directory may be empty. A file has HCL's native
// syntax or its JSON form, in UTF-8 or UTF-16.
//
// In a directory Load reads the files named *.hcl, in lexical order; it skips hidden files and
// subdirectories. If there are none and neither variable is set, it reads *.json and *.HCL. It reads a
// file that is given twice only once. A variable CONSUL_VIP_... that is no valid setting is
// an error, unless a file reads it with env(). So is a configuration that exceeds the limits on
// size, nesting or evaluation. Any error is an *Error.
func Load(environ []string, paths ...string) (*Config, error) {
	return Texts(nil).Load(environ, paths...)
}

// File is a file of a configuration. Its text is converted from UTF-16, and has no byte order mark.
type File struct {
	Path string
	Text []byte
}

// Collect is [Load] for an agent that will run elsewhere, with the environment env. The function env()
// reads that, and never the variables of this process. Collect also returns the files in the order of reading.
func Collect(env map[string]string, paths ...string) (*Config, []File, error) {
	return Texts(nil).Collect(env, paths...)
}

// Texts are files that the caller has read already, such as standard input, in UTF-8 and by name. Its methods
// look for each path here before they turn to the file system.
type Texts map[string][]byte

// Load is [Load] with these texts.
func (t Texts) Load(environ []string, paths ...string) (*Config, error) {
	return newSources(environ, ofThisProcess).load(t, paths)
}

// Collect is [Collect] with these texts.
func (t Texts) Collect(env map[string]string, paths ...string) (*Config, []File, error) {
	var environ []string
	for name, value := range env {
		environ = append(environ, name+"="+value)
	}
	s := newSources(environ, envSource{func(name string) string { return env[name] }, "set it with -env"})
	var files []File
	s.onFile = func(f File) { files = append(files, f) }
	cfg, err := s.load(t, paths)
	if err != nil {
		return nil, nil, err
	}
	return cfg, files, nil
}

// LoadConsul returns the consul block that environ alone gives, for a command that only
// talks to Consul. Other variables are not looked at. Any error is an *Error.
func LoadConsul(environ []string) (Consul, error) {
	c := newChecker(newEnvironment(environ, nil), nil, false)
	consul := c.consul(rawConsul{})
	return consul, new(sources).problems(c.diags)
}

// sources collects the files of one configuration and their problems.
type sources struct {
	environ []string
	env     environment
	read    map[string]bool // the variables that env() has read
	reader  *bounded.Reader
	order   map[string]int    // of the files, from 1
	skipped map[string]string // why a file in a directory was not read
	size    int               // of all files; more than maxSize ends the reading
	onFile  func(File)        // may be nil
	files   map[string]*hcl.File
	bodies  []hcl.Body // of all files
	diags   hcl.Diagnostics
}

func newSources(environ []string, from envSource) *sources {
	s := &sources{
		environ: environ, env: newEnvironment(environ, nil),
		read: map[string]bool{}, order: map[string]int{}, skipped: map[string]string{},
	}
	s.reader = bounded.NewReader(reflect.TypeFor[rawConfig](), newScope(from, func(name string) { s.read[name] = true }))
	return s
}

func (s *sources) load(texts Texts, paths []string) (*Config, error) {
	if len(paths) == 0 && !s.env.hasAddresses() {
		s.fail("No configuration", "Specify at least one file or directory, or set "+VIPsVariable+".", nil)
	}
	for _, path := range paths {
		switch text, given := texts[path]; {
		case !given:
			s.add(path)
		case s.order[path] == 0 && !s.exceeded():
			s.addText(path, bytes.Clone(text), nil)
		}
	}
	return s.config()
}

func (s *sources) add(path string) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		s.unreadable(err)
	case info.IsDir():
		s.addDir(path)
	default:
		s.addFile(path)
	}
}

func (s *sources) addFile(path string) {
	path = filepath.Clean(path)
	if s.order[path] == 0 && !s.exceeded() {
		text, err := textfile.Read(path, maxSize)
		s.addText(path, text, err)
	}
}

// addText adds the result of reading a file.
func (s *sources) addText(name string, text []byte, err error) {
	s.order[name] = len(s.order) + 1
	s.size += len(text)
	switch _, large := errors.AsType[*textfile.SizeError](err); {
	case large || s.size > maxSize:
		s.size = maxSize + 1
		s.fail("Limit exceeded", fmt.Sprintf("The size limit for all files together is %d MiB, and %s exceeds it.", maxSize>>20, name), nil)
	case err != nil:
		s.unreadable(err)
	default:
		if s.onFile != nil {
			s.onFile(File{name, bytes.Clone(text)}) // the reader overwrites odd characters
		}
		s.diags = append(s.diags, s.reader.Add(name, text)...)
	}
}

// exceeded reports whether the configuration is past a limit, and gets no more work.
func (s *sources) exceeded() bool { return s.size > maxSize || s.reader.Exceeded() }

func (s *sources) unreadable(err error) {
	s.fail("Cannot read the configuration", err.Error()+".", err)
}

// fail adds a problem that has no position in a file.
func (s *sources) fail(summary, detail string, cause error) {
	s.diags = append(s.diags, &hcl.Diagnostic{Severity: hcl.DiagError, Summary: summary, Detail: detail, Extra: cause})
}

// config checks the collected files as one body, even if some are missing or broken,
// so that one run reports all problems.
func (s *sources) config() (*Config, error) {
	if s.exceeded() {
		return nil, s.problems(s.diags)
	}
	bodies, files, diags := s.reader.Parse()
	s.bodies = bodies
	s.files = files
	s.diags = append(s.diags, diags...)
	if s.exceeded() {
		return nil, s.problems(s.diags)
	}
	cfg, diags := s.check(hcl.MergeBodies(bodies))
	s.diags = slices.Concat(s.diags, s.skippedFiles(), misspeltVariables(s.environ, s.read))
	diags = slices.Concat(s.diags, diags)
	if err := s.problems(diags); err != nil {
		return nil, err
	}
	cfg.Warnings = warnings(s.sorted(diags))
	return cfg, nil
}

// check checks the body with the environment. A variable that is no valid setting, but that
// a file reads with env(), is the file's own: the body is checked again without it.
func (s *sources) check(body hcl.Body) (*Config, hcl.Diagnostics) {
	env := newEnvironment(s.environ, s.read)
	var own hcl.Diagnostics
	for {
		c := newChecker(env, s.read, !s.diags.HasErrors())
		cfg := c.config(body)
		names := c.ownVariables()
		if len(names) == 0 {
			return cfg, append(c.diags, own...)
		}
		for _, name := range names {
			delete(env, name)
			own = append(own, reservedName(name))
		}
	}
}

// problems returns an *Error with the errors among diags, or nil if there are none.
func (s *sources) problems(diags hcl.Diagnostics) error {
	if !diags.HasErrors() {
		return nil
	}
	unread := warnings(s.sorted(only(hcl.DiagWarning, s.diags)))
	diags = s.sorted(only(hcl.DiagError, diags))
	for i, diag := range diags[:min(len(diags), maxRendered)] {
		if diag.Subject != nil && s.files[diag.Subject.Filename] != nil {
			diags[i] = withHint(diag, s.files[diag.Subject.Filename].Bytes, s.bodies)
		}
	}
	return &Error{Diagnostics: diags, files: s.files, unread: unread}
}

func only(severity hcl.DiagnosticSeverity, diags hcl.Diagnostics) hcl.Diagnostics {
	return slices.DeleteFunc(slices.Clone(diags), func(d *hcl.Diagnostic) bool { return d.Severity != severity })
}

// sorted sorts diags by position and removes the repeated ones.
func (s *sources) sorted(diags hcl.Diagnostics) hcl.Diagnostics {
	// The order of the HCL library's problems is random, as in the maps it reads.
	slices.SortStableFunc(diags, s.compare)
	// A variable may be the default of many blocks.
	return slices.CompactFunc(diags, func(a, b *hcl.Diagnostic) bool { return a.Subject != nil && s.compare(a, b) == 0 })
}

// compare orders problems by position. Problems without a position come first, and those
// of variables next.
func (s *sources) compare(a, b *hcl.Diagnostic) int {
	if a.Subject == nil || b.Subject == nil {
		return cmp.Compare(btoi(a.Subject != nil), btoi(b.Subject != nil))
	}
	return cmp.Or(
		cmp.Compare(s.order[a.Subject.Filename], s.order[b.Subject.Filename]),
		cmp.Compare(a.Subject.Filename, b.Subject.Filename),
		cmp.Compare(a.Subject.Start.Byte, b.Subject.Start.Byte),
		cmp.Compare(a.Summary, b.Summary),
		cmp.Compare(a.Detail, b.Detail),
	)
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}
