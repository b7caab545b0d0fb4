package compat

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/require"
)

// object is a JSON object, such as a row that a command prints.
type object = map[string]any

// storedCluster is a directory of testdata/stored, and a Consul that serves its keys.
type storedCluster struct {
	dir, prefix string
	keys        api.KVPairs
	consul      *httptest.Server
}

func serveStored(t *testing.T, commit string) *storedCluster {
	t.Helper()
	c := &storedCluster{dir: filepath.Join("testdata", "stored", commit)}
	c.read(t, "export.json", &c.keys)
	var live map[string]api.KVPair
	c.read(t, "sessions.json", &live)
	for _, k := range c.keys {
		k.Session, k.ModifyIndex = live[k.Key].Session, live[k.Key].ModifyIndex
	}
	c.prefix, _, _ = strings.Cut(c.keys[len(c.keys)-1].Key, "/") // the history sorts first

	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/kv/{prefix...}", c.list)
	c.consul = httptest.NewServer(mux)
	t.Cleanup(c.consul.Close)
	return c
}

func (c *storedCluster) list(w http.ResponseWriter, r *http.Request) {
	var found api.KVPairs
	for _, k := range c.keys {
		if strings.HasPrefix(k.Key, r.PathValue("prefix")) {
			found = append(found, k)
		}
	}
	w.Header().Set("X-Consul-Index", "10000")
	w.Header().Set("X-Consul-KnownLeader", "true")
	w.Header().Set("X-Consul-LastContact", "0")
	if len(found) == 0 {
		w.WriteHeader(http.StatusNotFound)
		return
	}
	_ = json.NewEncoder(w).Encode(found) // the command reports a broken answer
}

// read decodes a file of the directory.
func (c *storedCluster) read(t *testing.T, name string, v any) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(c.dir, name))
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(data, v), name)
}

// rows returns what a command of the working tree prints with -json. The exit code may be that of an address without an owner.
func (c *storedCluster) rows(t *testing.T, command string) (rows []object) {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), binary, command, "-json", "-prefix="+c.prefix, "-http-addr="+c.consul.URL, "-timeout=1m")
	cmd.Env, cmd.Stderr = []string{}, &stderr
	out, err := cmd.Output()
	if exit := new(exec.ExitError); command != "status" || !errors.As(err, &exit) {
		require.NoError(t, err, "%s: %s", command, &stderr)
	}
	require.NoError(t, json.Unmarshal(out, &rows), "%s: %s", command, &stderr)
	return rows
}
