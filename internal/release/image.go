package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// image is an archive with an image in the layout of OCI, for all platforms.
func (r release) image(programs []program, notices []byte) ([]byte, error) {
	var index v1.ImageIndex = empty.Index
	var old []dockerImage
	for _, p := range programs {
		img, err := r.imageFor(p, notices)
		if err != nil {
			return nil, err
		}
		platform := &v1.Platform{OS: "linux", Architecture: p.arch, Variant: p.variant()}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Platform: platform})
		d, err := r.dockerImage(p, img)
		if err != nil {
			return nil, err
		}
		old = append(old, d)
	}
	// One entry is one image for `docker load`, `podman load` and `skopeo copy`, whatever is in it.
	// They take its name from the first annotation.
	top := mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: index, Annotations: map[string]string{
		"io.containerd.image.name":          "docker.io/library/consul-vip:" + r.version,
		"org.opencontainers.image.ref.name": r.version,
	}})
	return r.layout(top, old)
}

// imageFor is the image for a platform. It has no base image.
func (r release) imageFor(p program, notices []byte) (v1.Image, error) {
	t := &tree{release: r}
	t.add("consul-vip", 0o755, p.binary)
	t.add("licenses/LICENSE", 0o644, t.read("LICENSE"))
	t.add("licenses/NOTICES", 0o644, notices)
	content := t.gzip(t.tar())
	if t.err != nil {
		return nil, t.err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content)), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	created := v1.Time{Time: r.time}
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	img, err := mutate.Append(base, mutate.Addendum{Layer: layer, History: v1.History{Created: created, CreatedBy: "make release"}})
	if err != nil {
		return nil, err
	}
	config, err := img.ConfigFile()
	if err != nil {
		return nil, err
	}
	config = config.DeepCopy()
	config.OS, config.Architecture, config.Variant, config.Created = "linux", p.arch, p.variant(), created
	config.Config = v1.Config{Entrypoint: []string{"/consul-vip"}, Labels: r.labels()}
	return mutate.ConfigFile(img, config)
}

// labels describe the image, by the names of the OCI's image specification.
func (r release) labels() map[string]string {
	return map[string]string{
		"org.opencontainers.image.title":       "consul-vip",
		"org.opencontainers.image.description": summary,
		"org.opencontainers.image.version":     r.version,
		"org.opencontainers.image.revision":    r.commit,
		"org.opencontainers.image.licenses":    license,
	}
}

// dockerImage is an entry of manifest.json. A Docker that does not keep its images in containerd
// reads this file and not index.json. It loads an image for each platform, under tags of their own.
type dockerImage struct {
	Config   string
	RepoTags []string
	Layers   []string
}

func (r release) dockerImage(p program, img v1.Image) (dockerImage, error) {
	manifest, err := img.Manifest()
	if err != nil {
		return dockerImage{}, err
	}
	blob := func(d v1.Descriptor) string { return "blobs/" + d.Digest.Algorithm + "/" + d.Digest.Hex }
	d := dockerImage{Config: blob(manifest.Config), RepoTags: []string{"consul-vip:" + r.version + "-" + p.String()}}
	for _, layer := range manifest.Layers {
		d.Layers = append(d.Layers, blob(layer))
	}
	return d, nil
}

// layout returns the archive.
func (r release) layout(index v1.ImageIndex, old []dockerImage) ([]byte, error) {
	dir, err := os.MkdirTemp("", "consul-vip-release-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if _, err := layout.Write(dir, index); err != nil {
		return nil, err
	}
	t := &tree{release: r}
	manifest, err := json.Marshal(old)
	t.err = err
	t.add("manifest.json", 0o644, manifest)
	written := os.DirFS(dir)
	err = fs.WalkDir(written, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(written, name)
		t.add(name, 0o644, data)
		return err
	})
	archive := t.tar()
	return archive, errors.Join(err, t.err)
}
