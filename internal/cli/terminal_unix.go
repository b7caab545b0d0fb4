//go:build unix

package cli

import (
	"cmp"
	"io"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// terminalSize returns the columns and lines of a terminal, or zeros if out is none.
func terminalSize(out io.Writer) (width, height int) {
	file, ok := out.(*os.File)
	if !ok {
		return 0, 0
	}
	size, err := unix.IoctlGetWinsize(int(file.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0, 0
	}
	columns, _ := strconv.Atoi(os.Getenv("COLUMNS")) // a serial line has no size
	return cmp.Or(int(size.Col), max(columns, 0), 80), cmp.Or(int(size.Row), 24)
}
