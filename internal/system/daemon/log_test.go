package daemon

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
)

func TestJournal(t *testing.T) {
	var journal strings.Builder
	stderr := errorLines{&journal}
	log := hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, Output: logLines{stderr}, DisableTime: true})
	log.Debug("a")
	log.Info("b")
	log.Warn("c", "text", "two\nlines")
	log.Error("d")
	fmt.Fprintln(stderr, "consul-vip: x.hcl:1: no\n  1: vip")
	require.Equal(t, `<7>[DEBUG] a
<6>[INFO]  b
<4>[WARN]  c:
<4>  text=
<4>  | two
<4>  | lines
<4>  
<3>[ERROR] d
<3>consul-vip: x.hcl:1: no
<3>  1: vip
`, journal.String())
}
