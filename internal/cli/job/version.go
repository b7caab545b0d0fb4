package job

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// version is a major and a minor version of Nomad, or nil if it is unknown.
type version []int

// before reports whether the version is known to be older than another.
func (v version) before(major, minor int) bool {
	return v != nil && slices.Compare(v, version{major, minor}) < 0
}

var versionSyntax = regexp.MustCompile(`^\s*(?:Nomad )?v?(\d{1,3})\.(\d{1,3})\b`)

// SetNomadVersion takes a version such as "1.10", or the output of "nomad version".
func (o *Options) SetNomadVersion(text string) error {
	found := versionSyntax.FindStringSubmatch(text)
	if found == nil {
		return errors.New("not a version; use a value such as 1.10")
	}
	major, _ := strconv.Atoi(found[1])
	minor, _ := strconv.Atoi(found[2])
	o.nomad = version{major, minor}
	if o.nomad.before(1, 5) { // which brought the block identity
		return errors.New("the job needs Nomad 1.5 or later")
	}
	return nil
}

// versionTimeout allows for the first start of a large binary on a busy machine.
const versionTimeout = 30 * time.Second

// FindNomadVersion asks the nomad on PATH, unless the version is set. Without that program the version stays unknown, and the
// job is one for a current Nomad: an old one refuses that job, whereas a current one silently ignores a line of the old job.
func (o *Options) FindNomadVersion(ctx context.Context) error {
	if o.nomad != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	nomad := exec.CommandContext(ctx, "nomad", "version")
	nomad.WaitDelay = time.Second // a wrapper's child may keep the output open
	out, err := nomad.Output()
	if errors.Is(err, exec.ErrNotFound) {
		return nil
	}
	if err == nil {
		err = o.SetNomadVersion(string(out))
	}
	if err != nil {
		return fmt.Errorf("asking %s for its version, because -nomad-version is not set: %w", nomad.Path, err)
	}
	return nil
}
