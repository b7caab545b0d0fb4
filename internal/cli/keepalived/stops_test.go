package keepalived

import (
	"fmt"
	"io/fs"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestScriptsThatStopKeepalived(t *testing.T) {
	const stop = "curl -sf localhost || systemctl stop keepalived\n"
	root := fstest.MapFS{
		"usr/local/bin/stop": {Data: []byte("#!/bin/sh\n" + stop)},
		"etc/k/bare":         {Data: []byte(stop), Mode: 0o755},
		"etc/k/bare.sh":      {Data: []byte(stop)},
		"etc/k/pipe.sh":      {Data: []byte(stop), Mode: fs.ModeNamedPipe},
		"etc/k/exit.sh":      {Data: []byte("#!/bin/sh\n# " + stop + "exit 1\n")},
		"var/log/auth.log":   {Data: []byte(stop)},
	}
	for line, stops := range map[string]bool{
		"/usr/local/bin/stop 80":                 true,
		"stop":                                   true,
		"/etc/k//bare":                           true,
		"bash /etc/k/bare.sh":                    true,
		"sh -c 'a || /etc/k/bare'":               true,
		"sh -c 'a || systemctl stop keepalived'": true,

		"/etc/k/exit.sh stop":      false,
		"/etc/k/pipe.sh":           false,
		"/etc/k/missing.sh":        false,
		"grep a /var/log/auth.log": false,
	} {
		t.Run(line, func(t *testing.T) {
			check := imported(t, withScript(fmt.Sprintf("script %q", line)), root)
			server := imported(t, fmt.Sprintf("virtual_server 10.77.0.100 80 {\nreal_server 10.77.0.1 80 {\nnotify_down %q\n}\n}\n", line)+inInstance(""), root)
			require.Equal(t, []int{1, 3}, warnedLines(server))
			if !stops {
				assert.Empty(t, check.Warnings)
				assert.Regexp(t, "If it moves the address by stopping keepalived.*tcp check", server.Warnings[1].Text)
				return
			}
			require.Equal(t, []int{2}, warnedLines(check), "%v", check.Warnings)
			assert.Regexp(t, "it stops keepalived.*write exit 1", check.Warnings[0].Text)
			assert.Regexp(t, "the script stops keepalived.*tcp check", server.Warnings[1].Text)
		})
	}
}
