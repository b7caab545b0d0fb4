package doctor

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
)

// A new key of a check may need what doctor lacks, as service needs Consul. readResults must then say so, and not run the check.
func TestReadResultsKnowsEveryKeyOfACheck(t *testing.T) {
	options := []string{"Name", "Header", "TLSSkipVerify", "ExpectStatus", "ExpectText", "Interval", "Timeout", "Retry", "Rise", "Fall", "User"}
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	targets := map[string]struct {
		line string
		runs bool
	}{
		"HTTP":      {fmt.Sprintf("http = %q", server.URL), true},
		"TCP":       {fmt.Sprintf("tcp = %q", server.Listener.Addr()), true},
		"Interface": {`interface = "lo"`, true},
		"Process":   {`process = "absent"`, true},
		"Command":   {`command = ["/absent"]`, false},
		"Service":   {`service = "web"`, false},
	}
	for field := range reflect.TypeFor[config.Check]().Fields() {
		target, known := targets[field.Name]
		if !known {
			assert.True(t, slices.Contains(options, field.Name), "Check.%s is new: handle it in readchecks.go, and list it here", field.Name)
			continue
		}
		f := &Facts{Config: fixture.Config(t, `check "a" { `+target.line+` }`, vip4+` require = ["a"]`)}
		f.Config.Checks[0].Timeout = time.Minute
		f.readResults(t.Context(), nil)
		assert.Equal(t, target.runs, f.Results[0].Known, "%s: %s", target.line, f.Results[0].Reason)
	}
}
