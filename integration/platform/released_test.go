package platform

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// released are the files of a release for this machine's processor, and Docker engines with its image.
// Tests share both. The zero value is ready to use.
type released struct {
	build sync.Once
	dir   string // empty until a test needs it
	err   error

	start     sync.Once
	engines   []*lab.Engine // on the hosts of the lab that most tests share
	engineErr error
}

var release released

// file returns a file of the release. The pattern must match one.
func (r *released) file(pattern string) (string, error) {
	r.build.Do(func() {
		r.dir, r.err = os.MkdirTemp("", "consul-vip-release-")
		if r.err != nil {
			return
		}
		build := exec.Command("go", "-C", "../../internal/release", "run", ".", "-only", runtime.GOARCH, "-out", filepath.Join(r.dir, "dist"))
		if out, err := build.CombinedOutput(); err != nil {
			r.err = fmt.Errorf("building the release: %w: %s", err, out)
		}
	})
	if r.err != nil {
		return "", r.err
	}
	found, err := filepath.Glob(filepath.Join(r.dir, "dist", pattern))
	if err == nil && len(found) != 1 {
		err = fmt.Errorf("%s matches %v, not one file", pattern, found)
	}
	return strings.Join(found, " "), err
}

// docker returns an engine for each of the hosts, which must be those of the lab that most tests share.
func (r *released) docker(hosts []*lab.Host) ([]*lab.Engine, error) {
	archive, err := r.file("*-image.tar")
	if err != nil {
		return nil, err
	}
	r.start.Do(func() { r.engineErr = r.startDocker(hosts, archive) })
	return r.engines, r.engineErr
}

func (r *released) startDocker(hosts []*lab.Host, archive string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*scene.Soon)
	defer cancel()
	for _, h := range hosts {
		e, err := h.StartDocker(ctx)
		if err != nil {
			return err
		}
		r.engines = append(r.engines, e)
		if _, err := loadImage(ctx, e, archive); err != nil {
			return err
		}
	}
	return nil
}

// loadImage gives the engine the image, and returns its name.
func loadImage(ctx context.Context, e *lab.Engine, archive string) (image string, err error) {
	out, err := e.Run(ctx, lab.Command{Args: []string{"docker", "load", "--quiet", "--input=" + archive}})
	return strings.TrimSpace(strings.TrimPrefix(out, "Loaded image: ")), err
}

// close ends the engines and removes the files.
func (r *released) close() (err error) {
	for _, e := range r.engines {
		err = errors.Join(err, e.Close())
	}
	if r.dir != "" {
		err = errors.Join(err, os.RemoveAll(r.dir))
	}
	return err
}

// docker returns the engine on a host, and the name of the image.
func docker(s *scene.Scene, h *lab.Host) (e *lab.Engine, image string) {
	s.T.Helper()
	engines, err := release.docker(s.Servers)
	s.NoError(err)
	e = engines[slices.Index(s.Servers, h)]
	image, err = loadImage(s.T.Context(), e, releaseFile(s.T.T, "*-image.tar")) // Nomad may have deleted it
	s.NoError(err)
	return e, image
}

// needsDocker skips the test where Docker cannot run.
func needsDocker(t *testing.T) {
	t.Helper()
	if lab.Nested() {
		t.Skip("Docker needs the machine's own root: it makes control groups")
	}
}

// releaseFile returns a file of the release. The pattern must match one.
func releaseFile(t *testing.T, pattern string) string {
	t.Helper()
	file, err := release.file(pattern)
	require.NoError(t, err)
	return file
}
