package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/textfile"
)

const (
	// stdinName is the name of the file "-" in messages.
	stdinName = "standard input"
	// maxStdin is the size limit of a whole configuration, in bytes.
	maxStdin = 32 << 20
)

// readStdin reads standard input if "-" is among the files, and returns them with stdinName in its place.
func readStdin(stdin io.Reader, files []string) (config.Texts, []string, error) {
	at := slices.Index(files, "-")
	switch {
	case at < 0:
		return nil, files, nil
	case slices.Contains(files[at+1:], "-"):
		return nil, nil, usageError("standard input can be read only once")
	}
	text, err := textfile.ReadAll(stdin, maxStdin)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errStdin, err)
	}
	return config.Texts{stdinName: text}, slices.Concat(files[:at], []string{stdinName}, files[at+1:]), nil
}

var errStdin = errors.New("cannot read the configuration from standard input")
