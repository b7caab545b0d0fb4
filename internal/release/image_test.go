package main

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/validate"
	"github.com/stretchr/testify/require"
)

var ofLinux = platforms[:3]

// unpackedImage is the directory of an image for all platforms, with short texts as programs.
func unpackedImage(t *testing.T, r release) string {
	t.Helper()
	var programs []program
	for _, p := range ofLinux {
		programs = append(programs, program{p, []byte("for " + p.String())})
	}
	archive, err := r.image(programs, []byte("notices"))
	require.NoError(t, err)
	dir := t.TempDir()
	tar := exec.CommandContext(t.Context(), "tar", "-xC", dir)
	tar.Stdin = bytes.NewReader(archive)
	out, err := tar.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return dir
}

func TestImage(t *testing.T) {
	r := trial(t, root)
	top, err := layout.ImageIndexFromPath(unpackedImage(t, r))
	require.NoError(t, err)
	require.NoError(t, validate.Index(top))
	entries, err := top.IndexManifest()
	require.NoError(t, err)
	require.Len(t, entries.Manifests, 1, "tools that load one image would not know which")
	require.Equal(t, "docker.io/library/consul-vip:"+r.version, entries.Manifests[0].Annotations["io.containerd.image.name"])

	index, err := top.ImageIndex(entries.Manifests[0].Digest)
	require.NoError(t, err)
	images, err := index.IndexManifest()
	require.NoError(t, err)
	var found []string
	for _, d := range images.Manifests {
		found = append(found, d.Platform.String())
		img, err := index.Image(d.Digest)
		require.NoError(t, err)
		config, err := img.ConfigFile()
		require.NoError(t, err)
		require.True(t, config.Platform().Equals(*d.Platform), "%v", d.Platform)
		require.Equal(t, v1.Config{Entrypoint: []string{"/consul-vip"}, Labels: r.labels()}, config.Config)
	}
	require.Equal(t, []string{"linux/amd64", "linux/arm64", "linux/arm/v7"}, found)
}

// TestImageForOldDocker looks up what the file for a Docker without containerd names.
func TestImageForOldDocker(t *testing.T) {
	r := trial(t, root)
	dir := unpackedImage(t, r)
	text, err := os.ReadFile(filepath.Join(dir, "manifest.json"))
	require.NoError(t, err)
	var images []dockerImage
	require.NoError(t, json.Unmarshal(text, &images))
	require.Len(t, images, len(ofLinux))
	require.Equal(t, []string{"consul-vip:" + r.version + "-armv7"}, images[2].RepoTags)
	for _, img := range images {
		require.Len(t, img.Layers, 1)
		require.FileExists(t, filepath.Join(dir, img.Config))
		require.FileExists(t, filepath.Join(dir, img.Layers[0]))
	}
}
