//go:build !unix

package textfile

import (
	"os"
	"time"
)

// readable lets programs on other systems import package config.
func readable(*os.File, time.Duration) bool { return true }
