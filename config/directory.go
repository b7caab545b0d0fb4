package config

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
)

// addDir reads the files named *.hcl. Other spellings and JSON count only if nothing else would
// give the addresses: earlier releases skipped them, and an upgrade must not bind an address that
// was left in such a file.
func (s *sources) addDir(dir string) {
	names, err := visibleFiles(dir)
	if err != nil {
		s.unreadable(err)
		return
	}
	reads := isHCL
	why := "The directory has files named *.hcl, so only those are read."
	switch {
	case slices.ContainsFunc(names, isHCL):
	case s.env.hasAddresses():
		variable := VIPsVariable
		if s.env[variable] == "" {
			variable = PoolVariable
		}
		why = variable + " is set, so only files named *.hcl are read from a directory."
	case slices.ContainsFunc(names, isHCLOrJSON):
		reads = isHCLOrJSON
		why = "Only files named *.hcl or *.json are read from a directory."
	default:
		s.emptyDir(dir, names)
		return
	}
	for _, name := range names {
		switch path := filepath.Join(dir, name); {
		case reads(name):
			s.addEntry(path)
		case looksLikeConfiguration(name):
			s.skipped[path] = why
		}
	}
}

// visibleFiles returns the names in a directory, without hidden files and subdirectories.
func visibleFiles(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if !entry.IsDir() && !strings.HasPrefix(entry.Name(), ".") {
			names = append(names, entry.Name())
		}
	}
	return names, err
}

// HasFiles reports whether a directory has a file that [Load] may read. One that cannot be listed has none.
func HasFiles(dir string) bool {
	names, _ := visibleFiles(dir)
	return slices.ContainsFunc(names, isHCLOrJSON)
}

// addEntry reads a file that a directory lists. A link to /dev/null is a common way to disable one.
func (s *sources) addEntry(path string) {
	if info, err := os.Stat(path); err == nil && info.Mode()&fs.ModeType != 0 {
		if null, _ := os.Stat(os.DevNull); !os.SameFile(info, null) {
			s.fail("Not a regular file", fmt.Sprintf("%s is a pipe, a device, a socket or a directory. Only regular files are read from a directory. Remove it.", path), nil)
			return
		}
	}
	s.addFile(path)
}

func (s *sources) emptyDir(dir string, names []string) {
	detail := fmt.Sprintf("The directory %s contains no file named *.hcl.", dir)
	if i := slices.IndexFunc(names, looksLikeConfiguration); i >= 0 {
		detail += fmt.Sprintf(" If %q is the configuration, rename it.", names[i])
	}
	s.fail("Empty directory", detail, nil)
}

// skippedFiles warns of the files that look like configuration and were not read.
func (s *sources) skippedFiles() (diags hcl.Diagnostics) {
	for path, why := range s.skipped {
		if s.order[path] == 0 {
			diags = append(diags, &hcl.Diagnostic{
				Severity: hcl.DiagWarning, Summary: "Skipped file", Subject: &hcl.Range{Filename: path},
				Detail: why + " To load this file, name it with -config.",
			})
		}
	}
	return diags
}

func isHCL(name string) bool { return filepath.Ext(name) == ".hcl" }

func isHCLOrJSON(name string) bool {
	ext := strings.ToLower(filepath.Ext(name))
	return ext == ".hcl" || ext == ".json"
}

// looksLikeConfiguration reports whether somebody probably expects the file to be read. A name
// such as a.hcl.bak says the opposite. Notepad appends .txt.
func looksLikeConfiguration(name string) bool {
	ext := filepath.Ext(strings.TrimSuffix(strings.ToLower(strings.TrimSpace(name)), ".txt"))
	return slices.Contains([]string{".hcl", ".json", ".conf", ".cfg", ".yaml", ".yml", ".toml"}, ext)
}
