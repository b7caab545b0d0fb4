//go:build !unix

package textfile

import (
	"os"
	"time"
)

// readable does not wait on a system without named pipes in its file system.
func readable(*os.File, time.Duration) bool { return true }
