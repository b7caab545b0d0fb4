package cli

import (
	"io"
	"os"

	"golang.org/x/sys/windows"
)

// terminalSize returns the columns and lines of a console, or zeros if out is none. A console prints control sequences
// as text by default, so this turns them on, and a console that refuses counts as none.
func terminalSize(out io.Writer) (width, height int) {
	file, ok := out.(*os.File)
	if !ok {
		return 0, 0
	}
	var (
		console = windows.Handle(file.Fd())
		mode    uint32
		info    windows.ConsoleScreenBufferInfo
	)
	if windows.GetConsoleMode(console, &mode) != nil ||
		windows.SetConsoleMode(console, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) != nil ||
		windows.GetConsoleScreenBufferInfo(console, &info) != nil {
		return 0, 0
	}
	return int(info.Window.Right-info.Window.Left) + 1, int(info.Window.Bottom-info.Window.Top) + 1
}
