package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
)

// HostFiles returns the files as this process sees them.
func HostFiles() Files {
	dir, _ := os.Getwd() // if it fails, relative names begin at the root
	return Files{Root: os.DirFS("/"), Dir: dir, Path: filepath.SplitList(os.Getenv("PATH"))}
}

// VerifyInAgent is [Files.Verify] for the process that starts the command, as user or, if that is empty, as itself. Unlike
// doctor, that process has the agent's working directory, user and sandbox, so it can also tell what those keep it from running.
func VerifyInAgent(args []string, user string) error {
	if err := HostFiles().Verify(args); err != nil || user != "" {
		return err
	}
	switch _, err := exec.LookPath(args[0]); {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s does not exist", args[0])
	case err != nil:
		return fmt.Errorf("the agent may not run %s", args[0])
	}
	return nil
}
