package main

import (
	"bytes"
	"cmp"
	"context"
	"debug/buildinfo"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/CycloneDX/cyclonedx-go"
)

// modulePath is the name of the program's module. It is no URL.
const modulePath = "github.com/consul-vip/consul-vip"

// module is a Go module in the program.
type module struct{ path, version string }

// standardLibrary is the name of the standard library among modules.
const standardLibrary = "std"

// modulesIn lists the modules that the programs contain, and the standard library.
func modulesIn(programs []program) ([]module, error) {
	found := map[module]bool{}
	for _, p := range programs {
		info, err := buildinfo.Read(bytes.NewReader(p.binary))
		if err != nil {
			return nil, fmt.Errorf("modules of the program for %s: %w", p, err)
		}
		found[module{standardLibrary, strings.TrimPrefix(info.GoVersion, "go")}] = true
		for _, m := range info.Deps {
			found[module{m.Path, m.Version}] = true
		}
	}
	return slices.SortedFunc(maps.Keys(found), func(a, b module) int {
		return cmp.Or(cmp.Compare(a.path, b.path), cmp.Compare(a.version, b.version))
	}), nil
}

// bom is a CycloneDX bill of materials. It has no serial number, which would be random.
func (r release) bom(modules []module) ([]byte, error) {
	component := func(kind cyclonedx.ComponentType, m module) cyclonedx.Component {
		url := "pkg:golang/" + m.path + "@" + m.version
		return cyclonedx.Component{Type: kind, Name: m.path, Version: m.version, PackageURL: url, BOMRef: url}
	}
	program := component(cyclonedx.ComponentTypeApplication, module{modulePath, "v" + r.version})
	program.Licenses = &cyclonedx.Licenses{{License: &cyclonedx.License{ID: license}}}
	var parts []cyclonedx.Component
	var refs []string
	for _, m := range modules {
		c := component(cyclonedx.ComponentTypeLibrary, m)
		parts, refs = append(parts, c), append(refs, c.BOMRef)
	}
	bom := cyclonedx.NewBOM()
	bom.Metadata = &cyclonedx.Metadata{Timestamp: r.time.Format(time.RFC3339), Component: &program}
	bom.Components = &parts
	bom.Dependencies = &[]cyclonedx.Dependency{{Ref: program.BOMRef, Dependencies: &refs}}
	var b bytes.Buffer
	// Not every scanner reads the newest version of the format yet.
	err := cyclonedx.NewBOMEncoder(&b, cyclonedx.BOMFileFormatJSON).SetPretty(true).EncodeVersion(bom, cyclonedx.SpecVersion1_5)
	return b.Bytes(), err
}

// licenseFile matches the names of the files that must come with copies of a module.
var licenseFile = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice)`)

// notices are the licences of all modules, which most of them want to be with the program.
func (r release) notices(ctx context.Context, modules []module) ([]byte, error) {
	args := []string{"list", "-m", "-f", "{{.Path}}\t{{.Version}}\t{{.Dir}}"}
	for _, m := range modules {
		if m.path != standardLibrary {
			args = append(args, m.path)
		}
	}
	list, err := r.output(ctx, "go", args...)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	b.WriteString("consul-vip contains these Go modules, and Go's standard library, which has the licence of golang.org/x/sys.\n")
	for line := range strings.Lines(list) {
		fields := strings.Split(strings.TrimSpace(line), "\t")
		if len(fields) != 3 {
			return nil, fmt.Errorf("a module without a directory: %q", line)
		}
		if err := appendLicenses(&b, fields[0]+" "+fields[1], fields[2]); err != nil {
			return nil, err
		}
	}
	return b.Bytes(), nil
}

// appendLicenses writes the licences in the directory of a module.
func appendLicenses(b *bytes.Buffer, name, dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	found := false
	for _, e := range entries {
		if e.IsDir() || !licenseFile.MatchString(e.Name()) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return err
		}
		fmt.Fprintf(b, "\n%s\n%s: %s\n\n%s\n", strings.Repeat("=", 80), name, e.Name(), bytes.TrimSpace(text))
		found = true
	}
	if !found {
		return fmt.Errorf("%s has no licence in %s", name, dir)
	}
	return nil
}
