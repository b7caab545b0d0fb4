package setting

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTrim(t *testing.T) {
	for typed, want := range map[string]string{
		"a b": "a b", " 10\r": "10", `"a"`: "a", "' a '\r\n": "a", "\ufeffa\u200b\u00a0": "a", `""`: "",
		`"`: `"`, `"a`: `"a`, `"a'`: `"a'`, `"a","b"`: `"a","b"`,
	} {
		assert.Equal(t, want, Trim(typed), "%q", typed)
	}
}

func TestConsulAddressHint(t *testing.T) {
	for address, want := range map[string]string{
		"localhost": "localhost:8500", "http://[::1]": "[::1]:8500", "http://h1:8500/ui/": "remove /ui",
		"https://h1/ui/dc1/services": "remove /ui", "h1:8500/v1/": "remove /v1",
	} {
		assert.Contains(t, ConsulAddressHint(address), want, address)
	}
	for _, address := range []string{"127.0.0.1:8500", "h1:80", "https://consul.example.com", "h1:8500/consul", "unix:///run/ui/consul.sock"} {
		assert.Empty(t, ConsulAddressHint(address), address)
	}
}
