package cli

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestDeployAsksNomadNothingAfterAMistake(t *testing.T) {
	nomad := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("it has asked for %s", r.URL) }))
	defer nomad.Close()
	t.Setenv("NOMAD_ADDR", nomad.URL)
	for args, code := range map[string]int{
		"-vip=10.0.0.1 -remove=web":          exitUsage,
		"-vip=10.0.0.1 -binary=a -image=b":   exitUsage,
		"-vip=10.0.0.1 -prefix=web":          exitUsage,
		"-vip=10.0.0.1 -nomad-version=1.4":   exitUsage,
		"testdata/there-is-no-such-file.hcl": exitConfig,
	} {
		var stdout, stderr bytes.Buffer
		assert.Equal(t, code, run(strings.Fields("deploy "+args), &stdout, &stderr), "%s: %s", args, &stderr)
		assert.Empty(t, stdout.String(), args)
	}
}
