package saved

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/internal/lib/textfile"
)

// maxSize is many times what thousands of addresses need. A larger file could exhaust the memory.
const maxSize = 64 << 20

// A Disk stores the file, and identifies the machine's current boot.
type Disk interface {
	Read() ([]byte, error)
	// Write replaces the file. After a power cut it has its old content or the new one.
	Write(data []byte) error
	Boot() Boot
}

// Directory is the Disk of this machine, with the file in that directory.
type Directory string

func (d Directory) path() string { return filepath.Join(string(d), "state.json") }

// Read implements [Disk].
func (d Directory) Read() ([]byte, error) { return textfile.Read(d.path(), maxSize) }

// Write implements [Disk]. The temporary file has a fixed name, so that crashes leave no litter.
func (d Directory) Write(data []byte) error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	next := d.path() + ".new"
	_ = os.Remove(next) // if it stays, the next call says why
	f, err := os.OpenFile(next, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(next, d.path()); err != nil {
		return err
	}
	dir, err := os.Open(string(d))
	if err != nil {
		return err
	}
	defer dir.Close()
	_ = dir.Sync() // some file systems cannot, and then decide themselves when the new name is safe
	return nil
}

// Boot implements [Disk].
func (Directory) Boot() Boot {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, a boot passes for a restart
	return Boot{ID: strings.TrimSpace(string(id)), Suspended: clock.Suspended()}
}
