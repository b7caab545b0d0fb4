package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSavedStateIsSpoiledOnce(t *testing.T) {
	for how, want := range map[spoilage]string{"": "second", oldState: "first", missingState: "", damagedState: "sec"} {
		s := &savedState{dir: t.TempDir()}
		file := filepath.Join(s.dir, "state.json")
		leaves := func(text string) string {
			require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
			require.NoError(t, s.between())
			found, _ := os.ReadFile(file)
			return string(found)
		}
		leaves("first")
		s.spoil(how)
		require.Equal(t, want, leaves("second"), how)
		require.Equal(t, "third", leaves("third"), how)
	}
}
