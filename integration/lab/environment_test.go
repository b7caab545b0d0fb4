package lab

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHostsInheritNoProxy(t *testing.T) {
	t.Setenv("http_proxy", "a")
	t.Setenv("HTTPS_PROXY", "b")
	t.Setenv("OTHER", "c")
	out, err := newHosts(t).Servers[0].Run(t.Context(), Command{Args: []string{"sh", "-c", "echo $http_proxy $HTTPS_PROXY $OTHER"}})
	require.NoError(t, err)
	require.Equal(t, "c\n", string(out))
}
