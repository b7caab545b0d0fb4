package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// platform is a system and a processor for which there is a release.
type platform struct{ os, arch, arm string } // GOOS, GOARCH and GOARM

var platforms = []platform{
	{"linux", "amd64", ""}, {"linux", "arm64", ""}, {"linux", "arm", "7"},
	{"darwin", "amd64", ""}, {"darwin", "arm64", ""}, {"windows", "amd64", ""},
}

// runsAgent reports whether the platform gets packages and an image. The others have only an operator's commands.
func (p platform) runsAgent() bool { return p.os == "linux" }

// String is a name such as armv7 for Linux, or darwin-arm64.
func (p platform) String() string {
	if p.runsAgent() {
		return p.arch + p.variant()
	}
	return p.os + "-" + p.arch
}

// variant is the name of GOARM in images.
func (p platform) variant() string {
	if p.arm == "" {
		return ""
	}
	return "v" + p.arm
}

// named returns the platform with this name.
func named(name string) ([]platform, error) {
	i := slices.IndexFunc(platforms, func(p platform) bool { return p.String() == name })
	if i < 0 {
		return nil, fmt.Errorf("%q is none of the platforms %v", name, platforms)
	}
	return platforms[i : i+1], nil
}

// program is the program for a platform.
type program struct {
	platform
	binary []byte
}

// build returns the files of the release by name.
func (r release) build(ctx context.Context, platforms []platform) (map[string][]byte, error) {
	var programs []program
	for _, p := range platforms {
		binary, err := r.compile(ctx, p)
		if err != nil {
			return nil, err
		}
		programs = append(programs, program{p, binary})
	}
	modules, err := modulesIn(programs)
	if err != nil {
		return nil, err
	}
	notices, err := r.notices(ctx, modules)
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	for _, p := range programs {
		if err := r.distribute(p, notices, files); err != nil {
			return nil, err
		}
	}
	files["consul-vip-"+r.version+".cdx.json"], err = r.bom(modules)
	if err != nil {
		return nil, err
	}
	if agents := slices.DeleteFunc(programs, func(p program) bool { return !p.runsAgent() }); len(agents) > 0 {
		files["consul-vip-"+r.version+"-image.tar"], err = r.image(agents, notices)
		if err != nil {
			return nil, err
		}
	}
	files["SHA256SUMS"] = sums(files)
	return files, nil
}

// distribute adds the archive and the packages for one platform.
func (r release) distribute(p program, notices []byte, files map[string][]byte) error {
	name, archive, err := r.archive(p, notices)
	if err != nil {
		return err
	}
	files[name] = archive
	if !p.runsAgent() {
		return nil
	}
	for _, f := range formats {
		name, data, err := r.pack(f, p, notices)
		if err != nil {
			return fmt.Errorf("%s for %s: %w", f.name, p, err)
		}
		files[name] = data
	}
	return nil
}

// compile builds the program as `make build` does.
func (r release) compile(ctx context.Context, p platform) ([]byte, error) {
	dir, err := os.MkdirTemp("", "consul-vip-release-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "consul-vip")
	// The variables rule out what the machine may have set. GOARM64 and GOAMD64 are Go's defaults.
	_, err = r.output(ctx, "env", "GOOS="+p.os, "GOARCH="+p.arch, "GOARM="+p.arm, "GOAMD64=v1", "GOARM64=v8.0",
		"GOFLAGS=-buildvcs=false", "GOWORK=off", "MAKEFLAGS=", "make", "--silent", "build", "BIN="+file, "VERSION="+r.version)
	if err != nil {
		return nil, err
	}
	return os.ReadFile(file)
}

// output runs a program in the repository and returns what it prints.
func (r release) output(ctx context.Context, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = r.root
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, &stderr)
	}
	return string(out), nil
}

// sums lists the checksums of files as sha256sum does.
func sums(files map[string][]byte) []byte {
	var b bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(files)) {
		fmt.Fprintf(&b, "%x  %s\n", sha256.Sum256(files[name]), name)
	}
	return b.Bytes()
}
