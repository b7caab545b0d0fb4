package simulation

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/consul-vip/consul-vip/internal/agent/saved"
)

// drive has the saved state of a host. The cluster's mutex guards it.
type drive struct {
	file, first []byte // nil: there is none; first is the oldest that it has had
	full        int    // faults under way in which it takes no write
	current     bool   // no fault has touched the file since it was written
}

var errDriveFull = errors.New("no space left on device")

// disk is the drive as a process sees it: a saved.Disk.
type disk struct{ p *process }

func (d disk) Read() ([]byte, error) {
	if err := d.p.gate.pass(); err != nil {
		return nil, err
	}
	h := d.p.host
	h.cluster.mu.Lock()
	defer h.cluster.mu.Unlock()
	if h.drive.file == nil {
		return nil, fs.ErrNotExist
	}
	d.p.acquaintances.noteFile(h.drive.file)
	return h.drive.file, nil
}

func (d disk) Write(data []byte) error {
	time.Sleep(ms)
	if err := d.p.gate.pass(); err != nil {
		return err
	}
	h := d.p.host
	h.cluster.mu.Lock()
	defer h.cluster.mu.Unlock()
	if h.drive.full > 0 {
		return errDriveFull
	}
	if h.drive.first == nil {
		h.drive.first = data
	}
	h.drive.file, h.drive.current = data, true
	return nil
}

func (d disk) Boot() saved.Boot {
	h := d.p.host
	h.cluster.mu.Lock()
	defer h.cluster.mu.Unlock()
	return saved.Boot{ID: fmt.Sprint(d.p.machine.boot), Suspended: h.suspended}
}
