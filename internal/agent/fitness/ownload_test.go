package fitness

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOwnLoad(t *testing.T) {
	const round = "arrives warns leaves-for-warning passes arrives-for-warning "
	for name, tt := range map[string]struct {
		story string // of one host: events, and times that pass
		busy  bool
	}{
		"the first warning":                       {"arrives warns", false},
		"the first one after another host's":      {"arrives-for-warning warns", false},
		"after a round":                           {round + "59s warns", true},
		"after a round, while it passes":          {round, false},
		"after a round and a calm minute":         {round + "1m warns", false},
		"a warning that lasts":                    {round + "warns 1h warns", true},
		"a warning that comes and goes":           {round + "warns 2m passes 59s warns 2m passes 59s warns", true},
		"a calm minute after the load":            {round + "warns passes 1m warns", false},
		"a warning that began before the arrival": {"arrives warns leaves-for-warning passes warns arrives-for-warning", true},
		"a slow round":                            {"arrives warns leaves-for-warning passes 9m arrives-for-warning warns", true},
		"two deaths, ten minutes apart":           {"arrives warns leaves-for-warning passes 10m arrives-for-warning warns", false},
		"a first warning after 59 s":              {"arrives 59s warns leaves-for-warning passes arrives-for-warning warns", true},
		"a deployment, and then a crash":          {"arrives 1m warns leaves-for-warning passes arrives-for-warning warns", false},
		"a load that comes after a calm time":     {"arrives 1h warns leaves-for-warning passes arrives-for-warning warns leaves-for-warning passes arrives-for-warning warns", true},
		"a first warning before the arrival":      {"warns arrives leaves-for-warning passes arrives-for-warning warns", true},
		"back by preempt or move":                 {"arrives warns leaves-for-warning passes arrives warns", false},
		"away by preempt or move":                 {round + "leaves arrives-for-warning warns", false},
		"a standby":                               {round + "warns leaves", false},
		"a restart":                               {"warns inherits", true},
		"a restart before the first result":       {"inherits 3s warns", true},
	} {
		var l ownLoad
		now := time.Now()
		for event := range strings.FieldsSeq(tt.story) {
			switch event, forWarning := strings.CutSuffix(event, "-for-warning"); event {
			case "arrives":
				l.arrived(forWarning, now)
			case "leaves":
				l.left(forWarning, now)
			case "inherits":
				l.inherited(now)
			case "warns", "passes":
				l.checked(event == "warns", now)
			default:
				d, err := time.ParseDuration(event)
				require.NoError(t, err, name)
				now = now.Add(d)
			}
		}
		assert.Equal(t, tt.busy, l.busy(), name)
	}
}
