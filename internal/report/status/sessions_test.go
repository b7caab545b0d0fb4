package status

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
)

const sessionID = "1f0c9a2b-77aa-4c1e-9d30-0123456789ab"

func TestShortSessions(t *testing.T) {
	for text, want := range map[string]string{
		"lock lost: session ID holds it":                      "lock lost: session 1f0c9a2b holds it",
		`Put "https://consul:8501/v1/session/renew/ID": x509`: `Put "https://consul:8501/v1/session/renew/1f0c9a2b": x509`,
		"Session id 'ID' not found":                           "Session id '1f0c9a2b' not found",
		`current session "ID" != "ID"`:                        `current session "1f0c9a2b" != "1f0c9a2b"`,
		"\"session\": \"ID\",\n\"node\": \"ID\"":              "\"session\": \"1f0c9a2b\",\n\"node\": \"ID\"",
		"the service _nomad-task-ID-web":                      "the service _nomad-task-ID-web",
	} {
		assert.Equal(t, strings.ReplaceAll(want, "ID", sessionID), ShortSessions(strings.ReplaceAll(text, "ID", sessionID)))
	}
}

func TestStatusHasNoWholeSession(t *testing.T) {
	reason := "lock lost: session " + sessionID + " holds it"
	keys := fixture.KeysWith(map[string][2]string{
		"p/.members/h1":    {`{"node":"h1","vips":{"10.0.0.1":100}}`, sessionID},
		"p/10.0.0.1/.lock": {`{"state":"held","node":"h1","session":"` + sessionID + `","moved":{"from":"h2","reason":"` + reason + `"}}`, sessionID},
	})
	_, body := get(handler(&agent{snapshot: Snapshot{Keys: keys, Transitions: []Transition{{Reason: reason}}}}, nil), Path)
	assert.Equal(t, 2, strings.Count(body, `"session": "1f0c9a2b"`), body)
	assert.NotContains(t, body, sessionID[:9])
}

func TestReadinessHasNoWholeSession(t *testing.T) {
	_, body := get(handler(&agent{ready: errors.New(`invalid session "` + sessionID + `"`)}, nil), "/readyz")
	assert.Equal(t, "invalid session \"1f0c9a2b\"\n", body)
}
