package sandbox

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
)

func TestVerifyLooksBehindRunuser(t *testing.T) {
	program := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text), Mode: 0o755} }
	files := Files{Path: []string{"/bin"}, Root: fstest.MapFS{
		"bin/runuser": program("\x00"), "bin/sh": program("\x00"),
		"good": program("#!/bin/sh\n"), "bare": program("exit 0\n"), "crlf": program("#!/bin/sh\r\n"),
	}}
	for _, command := range []string{"runuser -u db -- /good", "runuser -u db -- /bare", "runuser -u db --", "runuser db -- -c exit"} {
		assert.NoError(t, files.Verify(strings.Fields(command)), command)
	}
	for command, want := range map[string]string{
		"runuser -u db -g adm -- /none": "/none does not exist",
		"runuser -u db -- /crlf":        "the lines of /crlf end with CRLF",
		"/sbin/runuser -u db -- /good":  "/sbin/runuser does not exist",
	} {
		assert.EqualError(t, files.Verify(strings.Fields(command)), want, command)
	}
}
