package sandbox

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestVerifyInAgent(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("good", []byte("#!/bin/sh\n"), 0o755))
	require.NoError(t, os.WriteFile("text", []byte("#!/bin/sh\n"), 0o644))
	assert.NoError(t, VerifyInAgent([]string{"./good"}, ""))
	assert.EqualError(t, VerifyInAgent([]string{"./text"}, ""), "the agent may not run ./text")
	assert.EqualError(t, VerifyInAgent([]string{"./none"}, ""), "./none does not exist")
	assert.EqualError(t, VerifyInAgent([]string{"sh", "/no/script"}, "nobody"), "/no/script does not exist")
	assert.NoError(t, VerifyInAgent([]string{"./none"}, "nobody"), "it starts in another directory")
}
