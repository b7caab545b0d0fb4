package main

import (
	"archive/zip"
	"bytes"
	"debug/elf"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/CycloneDX/cyclonedx-go"
	"github.com/stretchr/testify/require"
)

// trial is a release of the files as they are.
func trial(t *testing.T, root string) release {
	t.Helper()
	version, err := os.ReadFile(filepath.Join(root, "VERSION"))
	require.NoError(t, err)
	return release{root: root, version: strings.TrimSpace(string(version)), commit: strings.Repeat("1", 40), time: time.Unix(1766000000, 0).UTC()}
}

// built is the release for one platform, which the tests share.
var built struct {
	once  sync.Once
	files map[string][]byte
	err   error
}

// buildOnce builds the release for the first platform, amd64.
func buildOnce(t *testing.T) map[string][]byte {
	t.Helper()
	built.once.Do(func() { built.files, built.err = trial(t, root).build(t.Context(), platforms[:1]) })
	require.NoError(t, built.err)
	return built.files
}

// find returns the file with this ending, which must be the only one.
func find(t *testing.T, suffix string) (name string, data []byte) {
	t.Helper()
	for n, d := range buildOnce(t) {
		if strings.HasSuffix(n, suffix) {
			require.Empty(t, name)
			name, data = n, d
		}
	}
	require.NotEmpty(t, name, suffix)
	return name, data
}

// TestReproducible builds a copy of the repository in another directory.
func TestReproducible(t *testing.T) {
	first := buildOnce(t)
	second, err := trial(t, copyOfRepository(t)).build(t.Context(), platforms[:1])
	require.NoError(t, err)
	require.Len(t, second, len(first))
	for name, data := range first {
		require.True(t, bytes.Equal(data, second[name]), "%s differs", name)
	}
}

// copyOfRepository copies what has a commit, and what could have one.
func copyOfRepository(t *testing.T) string {
	t.Helper()
	list, err := release{root: root}.output(t.Context(), "git", "ls-files", "--cached", "--others", "--exclude-standard")
	if err != nil {
		t.Skip("this is no git repository: ", err)
	}
	dir := t.TempDir()
	for name := range strings.Lines(list) {
		name = strings.TrimSpace(name)
		info, err := os.Stat(filepath.Join(root, name))
		if os.IsNotExist(err) {
			continue // deleted, without a commit
		}
		require.NoError(t, err)
		data, err := os.ReadFile(filepath.Join(root, name))
		require.NoError(t, err)
		require.NoError(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), data, info.Mode()))
	}
	return dir
}

// TestFiles compares the names of the files with those that packaging/README.md promises.
func TestFiles(t *testing.T) {
	r := trial(t, root)
	page, err := os.ReadFile(filepath.Join(root, "packaging", "README.md"))
	require.NoError(t, err)
	for name := range buildOnce(t) {
		require.Contains(t, string(page), "`"+strings.ReplaceAll(name, r.version, "VERSION")+"`")
	}
}

func TestChecksums(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "dist")
	require.NoError(t, write(dir, buildOnce(t)))
	cmd := exec.CommandContext(t.Context(), "sha256sum", "--check", "--strict", "SHA256SUMS")
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Equal(t, len(buildOnce(t))-1, strings.Count(string(out), ": OK\n"))
	require.ErrorIs(t, write(dir, nil), fs.ErrExist, "a release never replaces files")
}

// TestArchive runs the program from the archive.
func TestArchive(t *testing.T) {
	version := trial(t, root).version
	name, data := find(t, ".tar.gz")
	dir := t.TempDir()
	tar := exec.CommandContext(t.Context(), "tar", "-xzC", dir)
	tar.Stdin = bytes.NewReader(data)
	out, err := tar.CombinedOutput()
	require.NoError(t, err, "%s", out)
	dir = filepath.Join(dir, strings.TrimSuffix(name, ".tar.gz"))
	for _, file := range []string{"LICENSE", "NOTICES", "CHANGELOG.md", "examples/full.hcl", "examples/consul-vip.service",
		"examples/consul-shutdown.conf", "examples/without-sandbox.conf", "examples/10-selinux.conf", "packaging/man/consul-vip.1"} {
		require.FileExists(t, filepath.Join(dir, file))
	}
	require.NoFileExists(t, filepath.Join(dir, "examples/alerts_test.yml"))

	binary, err := elf.Open(filepath.Join(dir, "consul-vip"))
	require.NoError(t, err)
	defer binary.Close()
	require.Nil(t, binary.Section(".interp"), "the program is not static")
	if runtime.GOARCH == platforms[0].arch {
		out, err := exec.CommandContext(t.Context(), filepath.Join(dir, "consul-vip"), "version").Output()
		require.NoError(t, err)
		require.Contains(t, string(out), "consul-vip "+version+" go")
	}
	page, err := os.ReadFile(filepath.Join(dir, "packaging/man/consul-vip.1"))
	require.NoError(t, err)
	require.Contains(t, string(page), `"2025-12-17" "consul\-vip `+version+`" "consul\-vip manual"`)
}

func TestOtherSystemsGetOnlyAnArchive(t *testing.T) {
	r, files := trial(t, root), map[string][]byte{}
	for _, p := range platforms[len(ofLinux):] {
		require.NoError(t, r.distribute(program{p, []byte(p.String())}, nil, files))
	}
	require.Len(t, files, 3)
	require.Contains(t, files, "consul-vip-"+r.version+"-darwin-arm64.tar.gz")
	name := "consul-vip-" + r.version + "-windows-amd64"
	archive, err := zip.NewReader(bytes.NewReader(files[name+".zip"]), int64(len(files[name+".zip"])))
	require.NoError(t, err)
	binary, err := fs.ReadFile(archive, name+"/consul-vip.exe")
	require.NoError(t, err)
	require.Equal(t, "windows-amd64", string(binary))
}

func TestBillOfMaterials(t *testing.T) {
	_, data := find(t, ".cdx.json")
	var bom cyclonedx.BOM
	require.NoError(t, cyclonedx.NewBOMDecoder(bytes.NewReader(data), cyclonedx.BOMFileFormatJSON).Decode(&bom))
	require.Equal(t, "v"+trial(t, root).version, bom.Metadata.Component.Version)
	var names []string
	for _, c := range *bom.Components {
		names = append(names, c.Name)
		require.NotEmpty(t, c.Version, c.Name)
	}
	require.Contains(t, names, "std")
	require.Contains(t, names, "github.com/hashicorp/consul/api")
	require.NotContains(t, names, "github.com/stretchr/testify")
}
