// Command clock builds a consul-vip whose clock is set back and forth by an hour and by a day,
// every few seconds: nobody can set the clock of one process, and a test must not set that of
// the machine. The monotonic clock goes on as it is, as when a clock is set.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// step is appended to package time. Its argument is the monotonic clock in nanoseconds.
const step = `
func clockStep(mono int64) int64 {
	steps := [...]int64{0, 3600, -3600, 86400, -86400}
	return steps[mono/5e9%int64(len(steps))]
}
`

// changes are made to package time: Now is the clock, and Unix reads the time stamps that the
// kernel gives frames, which follow the clock.
var changes = map[string]string{
	"func Now() Time {\n\tsec, nsec, mono := runtimeNow()\n": "\tsec += clockStep(mono)\n",
	"func Unix(sec int64, nsec int64) Time {\n":              "\t_, _, mono := runtimeNow()\n\tsec += clockStep(mono)\n",
}

func main() {
	out := flag.String("out", "bin/consul-vip-clock", "the binary to write")
	flag.Parse()
	if err := run(*out); err != nil {
		fmt.Fprintln(os.Stderr, "clock:", err)
		os.Exit(1)
	}
}

func run(out string) error {
	dir, err := os.MkdirTemp("", "consul-vip-clock-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	overlay, err := changeTime(dir)
	if err != nil {
		return err
	}
	cmd := exec.Command("go", "build", "-trimpath", "-overlay", overlay, "-o", out, "./cmd/consul-vip")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

// changeTime writes a changed package time into a directory, and the file that makes the go
// command use it.
func changeTime(dir string) (overlay string, err error) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return "", fmt.Errorf("go env: %w", err)
	}
	original := filepath.Join(strings.TrimSpace(string(root)), "src", "time", "time.go")
	text, err := os.ReadFile(original)
	if err != nil {
		return "", err
	}
	source := string(text)
	for after, added := range changes {
		if strings.Count(source, after) != 1 {
			return "", fmt.Errorf("%s has no %q: it is of another version of Go", original, after)
		}
		source = strings.Replace(source, after, after+added, 1)
	}
	changed := filepath.Join(dir, "time.go")
	if err := os.WriteFile(changed, []byte(source+step), 0o644); err != nil {
		return "", err
	}
	list, err := json.Marshal(map[string]map[string]string{"Replace": {original: changed}})
	if err != nil {
		return "", err
	}
	overlay = filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, list, 0o644)
}
