package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// Program is a program that the lab runs beside consul-vip. If it is not installed, Provide
// builds it from the Go module integration/tools/NAME, or installs Nomad and Traefik from conda-forge.
type Program string

// The programs, and the versions that Provide gets. Those of Consul and Nomad are under the
// MPL; later ones have parts that are not open source, so users who want them bring their own.
const (
	Consul     Program = "consul"
	Nomad      Program = "nomad"
	Prometheus Program = "prometheus"
	Traefik    Program = "traefik"

	ConsulVersion     = "1.14.11"
	NomadVersion      = "1.6.3"
	TraefikVersion    = "3.7.1"
	PrometheusVersion = "0.316.0" // of the module; the program's is 3.16.0
)

// source says how Provide gets a program.
type source struct {
	version string
	module  string // or "" if the program comes from conda-forge
	pkg     string // below the module
	tags    string // of the build
}

// idleCode is most of the source that Consul and Prometheus import, and runs in no test. It is not optimized.
var idleCode = []string{"github.com/envoyproxy", "github.com/cncf", "github.com/aws", "github.com/google/gnostic", "k8s.io"}

// source returns how Provide gets the program.
func (p Program) source() source {
	switch p {
	case Nomad:
		return source{version: NomadVersion}
	case Traefik:
		return source{version: TraefikVersion}
	case Prometheus:
		return source{
			version: PrometheusVersion, module: "github.com/prometheus/prometheus", pkg: "/cmd/prometheus",
			tags: "remove_all_sd,enable_consul_sd", // finds targets by Consul only; else it is twice as large
		}
	default:
		return source{version: ConsulVersion, module: "github.com/hashicorp/consul"}
	}
}

// progressInterval is the time between two messages that a build still runs.
const progressInterval = 10 * time.Second

// ErrNotFound is the error of Program.Find if this machine does not have the program yet, and
// of Program.Provide if it has no way to get it.
var ErrNotFound = errors.New("not found")

// tool returns the directory of the Go module that requires the program, below this
// module's.
func (p Program) tool() string { return filepath.Join("integration", "tools", string(p)) }

// Env returns the environment variable that names the binary to use.
func (p Program) Env() string { return strings.ToUpper(string(p)) + "_BIN" }

// cached returns the path at which Provide keeps the binary.
func (p Program) cached() (string, error) {
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	return filepath.Join(dir, "consul-vip", string(p)+"-"+p.source().version), nil
}

// Find returns the path of the program's binary. It looks into the environment variable
// that Env names, then into PATH, then for a binary that Provide has cached. The Prometheus
// in PATH is not looked at: Debian builds it without discovery by Consul.
func (p Program) Find() (string, error) {
	if path := os.Getenv(p.Env()); path != "" {
		path, err := exec.LookPath(path)
		if err != nil {
			return "", fmt.Errorf("%s: %w", p.Env(), err)
		}
		return filepath.Abs(path)
	}
	if path, err := exec.LookPath(string(p)); err == nil && p != Prometheus {
		return filepath.Abs(path)
	}
	cached, err := p.cached()
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(cached); err != nil {
		return "", fmt.Errorf("%s: %w in %s, PATH or the cache", p, ErrNotFound, p.Env())
	}
	return cached, nil
}

// Provide returns the path that Find returns. If there is no binary yet, it puts one into the
// cache, and writes the progress to log.
func (p Program) Provide(ctx context.Context, log io.Writer) (string, error) {
	path, err := p.Find()
	if !errors.Is(err, ErrNotFound) {
		return path, err
	}
	cached, err := p.cached()
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(filepath.Dir(cached), 0o755); err != nil {
		return "", err
	}
	unlock, err := lockFile(ctx, cached+".lock")
	if err != nil {
		return "", err
	}
	defer unlock()
	if _, err := os.Stat(cached); err == nil {
		return cached, nil // another process has provided it in the meantime
	}
	get := p.build
	if p.source().module == "" {
		get = p.install
	}
	if err := get(ctx, cached, log); err != nil {
		return "", err
	}
	return cached, nil
}

// build builds the program from its Go module into a file.
func (p Program) build(ctx context.Context, path string, log io.Writer) error {
	root, err := ModuleRoot()
	if err != nil {
		return err
	}
	fmt.Fprintf(log, "building %s %s from its Go module, a few minutes, once; cached in %s\n", p, p.source().version, filepath.Dir(path))
	defer reportProgress(log)()
	if err := build(ctx, filepath.Join(root, p.tool()), p.source(), path); err != nil {
		return fmt.Errorf("building %s: %w", p, err)
	}
	return nil
}

// install takes the program from its package in conda-forge. The binary needs nothing else of
// the environment that micromamba creates.
func (p Program) install(ctx context.Context, path string, log io.Writer) error {
	micromamba, err := exec.LookPath("micromamba")
	if err != nil {
		return fmt.Errorf("%s: %w, and there is no micromamba to install it from conda-forge", p, ErrNotFound)
	}
	fmt.Fprintf(log, "installing %s %s from conda-forge, once; cached in %s\n", p, p.source().version, filepath.Dir(path))
	env := fmt.Sprintf("%s.%d", path, os.Getpid())
	defer os.RemoveAll(env)
	create := exec.CommandContext(ctx, micromamba, "create", "--yes", "--quiet", "--prefix", env,
		"--override-channels", "--channel", "conda-forge", string(p)+"=="+p.source().version)
	if out, err := create.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w, and micromamba cannot install it: %w\n%s", p, ErrNotFound, err, out)
	}
	return os.Rename(filepath.Join(env, "bin", string(p)), path)
}

// buildBinary builds consul-vip from the working tree into a file.
func buildBinary(ctx context.Context, path string) error {
	root, err := ModuleRoot()
	if err != nil {
		return err
	}
	return build(ctx, root, source{module: "./cmd/consul-vip"}, path)
}

// build runs "go build" in dir. The file at path is complete at any time.
func build(ctx context.Context, dir string, from source, path string) error {
	partial := fmt.Sprintf("%s.%d", path, os.Getpid())
	defer os.Remove(partial)
	// With -trimpath, as in the Makefile, Go compiles what these programs share only once.
	args := []string{"build", "-trimpath", "-ldflags", "-s -w", "-tags", from.tags, "-o", partial}
	for _, prefix := range idleCode {
		args = append(args, "-gcflags="+prefix+"/...=-N -l -dwarf=false")
	}
	cmd := exec.CommandContext(ctx, "go", append(args, from.module+from.pkg)...)
	cmd.Dir = dir
	// The compiler is faster if it collects no garbage until it has to.
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOGC=off", "GOMEMLIMIT=1GiB")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go build %s: %w\n%s", from.module+from.pkg, err, out)
	}
	return os.Rename(partial, path)
}

// ModuleRoot returns the directory of this repository's go.mod. The working directory
// must be in the repository.
func ModuleRoot() (string, error) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/consul-vip/consul-vip").Output()
	if err != nil {
		return "", fmt.Errorf("the working directory is not in the repository of consul-vip: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
}

// lockFile waits until no other process holds the lock of this file, and takes it. The
// kernel releases the lock when the process ends.
func lockFile(ctx context.Context, path string) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	err = Await(ctx, func() error {
		return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	})
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return func() { f.Close() }, nil
}

// reportProgress prints at an interval how long something has taken. The returned
// function ends that and prints how long it took in all.
func reportProgress(log io.Writer) (done func()) {
	start := time.Now()
	quit, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		ticker := time.NewTicker(progressInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				fmt.Fprintf(log, "  … still building, %v so far\n", time.Since(start).Round(time.Second))
			case <-quit:
				fmt.Fprintf(log, "  … ended after %v\n", time.Since(start).Round(time.Second))
				return
			}
		}
	}()
	return func() { close(quit); <-ended }
}
