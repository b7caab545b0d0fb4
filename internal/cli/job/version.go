package job

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/consul-vip/consul-vip/internal/system/nomad"
)

// SetNomadVersion takes a version such as "1.10", or the output of "nomad version".
func (o *Options) SetNomadVersion(text string) error {
	v, err := nomad.ParseVersion(text)
	if err != nil {
		return err
	}
	return o.writeFor(v)
}

func (o *Options) writeFor(v nomad.Version) error {
	if v.Before(1, 5) { // which brought the block identity
		return errors.New("the job needs Nomad 1.5 or later")
	}
	o.nomad = v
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
	v, err := nomad.InstalledVersion(ctx)
	if errors.Is(err, exec.ErrNotFound) {
		return nil
	}
	if err == nil {
		err = o.writeFor(v)
	}
	if err != nil {
		return fmt.Errorf("asking nomad for its version, because -nomad-version is not set: %w", err)
	}
	return nil
}
