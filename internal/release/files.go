package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"
)

// file is a file of an archive, a package or the image.
type file struct {
	name string // the path, without a slash at its beginning
	mode fs.FileMode
	data []byte
	kind string // for packages: the type of [files.Content]
}

// tree collects files. After an error it collects no more.
type tree struct {
	release
	files []file
	err   error
}

// examples match the files that show how to use the program.
var examples = []string{"examples/*.hcl", "examples/*.conf", "examples/*.yml", "examples/*.json", "examples/*.sh", "examples/cloud/*",
	"nomad/*.hcl"}

// add adds a file.
func (t *tree) add(name string, mode fs.FileMode, data []byte) {
	t.files = append(t.files, file{name: name, mode: mode, data: data})
}

// as sets the type of the file that was added last.
func (t *tree) as(kind string) { t.files[len(t.files)-1].kind = kind }

// copy adds files of the repository. They keep their paths, below a directory. Tests stay here.
func (t *tree) copy(dir string, patterns ...string) {
	for _, pattern := range patterns {
		for _, name := range t.match(pattern) {
			if !strings.Contains(name, "_test.") {
				t.add(path.Join(dir, name), t.mode(name), t.read(name))
			}
		}
	}
}

// compress adds files of the repository to a directory, without the paths that they had.
func (t *tree) compress(dir, pattern string) {
	for _, name := range t.match(pattern) {
		t.add(path.Join(dir, path.Base(name)+".gz"), 0o644, t.gzip(t.read(name)))
	}
}

// match lists the files of the repository that match a pattern. There must be one.
func (t *tree) match(pattern string) []string {
	names, err := fs.Glob(os.DirFS(t.root), pattern)
	if err == nil && len(names) == 0 {
		err = fmt.Errorf("no file matches %s", pattern)
	}
	t.err = errors.Join(t.err, err)
	return names
}

// mode is that of a file in a fresh copy of the repository, whatever the umask here is.
func (t *tree) mode(name string) fs.FileMode {
	info, err := fs.Stat(os.DirFS(t.root), name)
	if err != nil {
		t.err = errors.Join(t.err, err)
		return 0
	}
	if info.Mode()&0o100 != 0 {
		return 0o755
	}
	return 0o644
}

// read returns a file of the repository. Manual pages get the version and its date.
func (t *tree) read(name string) []byte {
	data, err := fs.ReadFile(os.DirFS(t.root), name)
	if err == nil && path.Dir(name) == "packaging/man" {
		data, err = t.dated(data)
	}
	if err != nil {
		t.err = errors.Join(t.err, fmt.Errorf("%s: %w", name, err))
	}
	return data
}

// dated returns a manual page with the date and the version in its title line.
func (r release) dated(page []byte) ([]byte, error) {
	const without = ` "" consul\-vip `
	if !bytes.Contains(page, []byte(without)) {
		return nil, errors.New("the title line has no empty date")
	}
	with := fmt.Sprintf(` "%s" "consul\-vip %s" `, r.time.Format(time.DateOnly), r.version)
	return bytes.Replace(page, []byte(without), []byte(with), 1), nil
}

// gzip compresses data. The result has neither a name nor a time.
func (t *tree) gzip(data []byte) []byte {
	var b bytes.Buffer
	w, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	if err == nil {
		_, err = w.Write(data)
		err = errors.Join(err, w.Close())
	}
	t.err = errors.Join(t.err, err)
	return b.Bytes()
}

// tar returns the files as a tar archive.
func (t *tree) tar() []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, f := range t.files {
		header := &tar.Header{Typeflag: tar.TypeReg, Name: f.name, Mode: int64(f.mode), Size: int64(len(f.data)), ModTime: t.time}
		err := w.WriteHeader(header)
		if err == nil {
			_, err = w.Write(f.data)
		}
		t.err = errors.Join(t.err, err)
	}
	t.err = errors.Join(t.err, w.Close())
	return b.Bytes()
}

// zip returns the files as a zip archive.
func (t *tree) zip() []byte {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for _, f := range t.files {
		entry, err := w.CreateHeader(&zip.FileHeader{Name: f.name, Method: zip.Deflate, Modified: t.time.UTC()})
		if err == nil {
			_, err = entry.Write(f.data)
		}
		t.err = errors.Join(t.err, err)
	}
	t.err = errors.Join(t.err, w.Close())
	return b.Bytes()
}

// archive is for a system without packages. The files have the places that they have in the
// repository, which README.md of packaging explains.
func (r release) archive(p program, notices []byte) (name string, data []byte, err error) {
	name = fmt.Sprintf("consul-vip-%s-%s-%s", r.version, p.os, p.arch+p.variant())
	t := &tree{release: r}
	t.add(name+"/NOTICES", 0o644, notices)
	t.copy(name, "LICENSE", "CHANGELOG.md", "packaging/README.md", "packaging/man/*", "packaging/completions/*", "examples/consul-vip.service")
	t.copy(name, examples...)
	if p.os == "windows" {
		t.add(name+"/consul-vip.exe", 0o755, p.binary)
		data = t.zip()
		return name + ".zip", data, t.err
	}
	t.add(name+"/consul-vip", 0o755, p.binary)
	data = t.gzip(t.tar())
	return name + ".tar.gz", data, t.err
}
