package availability

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

const sec = time.Second

var (
	up      = Sight{Served: true, Servable: true}
	down    = Sight{Servable: true}
	blocked = Sight{}
)

func TestOutage(t *testing.T) {
	var o Outage
	assert.False(t, o.GivesWay(99*sec), "there was none")
	for _, at := range []time.Duration{100 * sec, 105 * sec, 110 * sec} {
		o.Note(at)
	}
	assert.False(t, o.GivesWay(114*sec), "it is too short")
	assert.True(t, o.GivesWay(116*sec), "the host may still lack a session")
	assert.False(t, o.GivesWay(118*sec), "it is over")
	o.Note(119 * sec)
	assert.False(t, o.GivesWay(120*sec), "another one has begun")
}

func TestJudge(t *testing.T) {
	type step struct {
		at time.Duration
		do any // a Cause, a Sight, the time of a waiver, or "move"
	}
	for name, tt := range map[string]struct {
		steps []step
		want  string // the error of the last step
	}{
		"up":                                {[]step{{99 * sec, up}}, ""},
		"down without a cause":              {[]step{{sec, down}}, "is down without a cause"},
		"a harmless cause":                  {[]step{{sec, Harmless}, {sec, down}}, "is down without a cause"},
		"within the bound":                  {[]step{{sec, Handover}, {2 * sec, down}}, ""},
		"beyond the bound":                  {[]step{{sec, Handover}, {3 * sec, down}}, "is down 2s after a stop, drain, move or reload, whose bound is 1.15s"},
		"a later, shorter cause":            {[]step{{sec, DeadProcess}, {2 * sec, Handover}, {9 * sec, down}}, ""},
		"bounds add up":                     {[]step{{sec, Handover}, {2 * sec, Handover}, {3200 * time.Millisecond, down}}, ""},
		"beyond the sum":                    {[]step{{sec, Handover}, {2 * sec, Handover}, {4 * sec, down}}, "whose bound is 1.3s"},
		"a bound that is over adds nothing": {[]step{{sec, DeadProcess}, {20 * sec, Handover}, {22 * sec, down}}, "whose bound is 1.15s"},
		"beyond the ceiling":                {[]step{{0, NoConsul}, {0, NoConsul}, {71 * sec, down}}, "whose bound is 1m10.3s"},
		"two moves for one cause":           {[]step{{sec, DeadProcess}, {2 * sec, "move"}, {3 * sec, "move"}}, "more often than its causes explain"},
		"two moves for two causes":          {[]step{{sec, DeadProcess}, {sec, Handover}, {2 * sec, "move"}, {3 * sec, "move"}}, ""},
		"an unused move lapses":             {[]step{{sec, Handover}, {20 * sec, Handover}, {21 * sec, "move"}, {21 * sec, "move"}}, "more often"},
		"a waiver":                          {[]step{{sec, 5 * sec}, {2 * sec, "move"}, {3 * sec, "move"}, {6 * sec, down}}, ""},
		"waivers do not add up":             {[]step{{sec, 5 * sec}, {2 * sec, 5 * sec}, {8 * sec, down}}, "is down 6s after"},
		"nobody can serve":                  {[]step{{99 * sec, blocked}}, ""},
		"just after a return":               {[]step{{0, Handover}, {sec, blocked}, {99 * sec, down}, {105 * sec, down}}, ""},
		"long after a return":               {[]step{{0, Handover}, {sec, blocked}, {99 * sec, down}, {109 * sec, down}}, "is down 10s after the return"},
		"a cause outlasts a return":         {[]step{{0, NoConsul}, {sec, blocked}, {99 * sec, down}, {150 * sec, down}}, ""},
		"the first fit host returns":        {[]step{{sec, Sight{Served: true, Unfit: true}}, {99 * sec, down}, {105 * sec, down}}, ""},
		"a move between unfit hosts":        {[]step{{sec, Sight{Served: true, Unfit: true}}, {9 * sec, "move"}}, "has moved without a cause"},
		"an owner that may keep it":         {[]step{{0, NoConsul}, {sec, Sight{Owed: true}}}, "is down, although its owner may keep it"},
		"a move with a cause":               {[]step{{sec, Handover}, {4 * sec, "move"}}, ""},
		"a move at a return":                {[]step{{sec, blocked}, {99 * sec, "move"}}, ""},
		"a move without a cause":            {[]step{{sec, Handover}, {9 * sec, "move"}}, "has moved 8s after a stop"},
	} {
		t.Run(name, func(t *testing.T) {
			var j Judge
			var err error
			for _, s := range tt.steps {
				assert.NoError(t, err)
				switch do := s.do.(type) {
				case Cause:
					j.Disturb(s.at, do, defaults, MovesAlone)
				case Sight:
					err = j.Look(s.at, do, defaults)
				case time.Duration:
					j.Waive(s.at, Return, do)
				default:
					_, err = j.Moved(s.at)
				}
			}
			if tt.want == "" {
				assert.NoError(t, err)
			} else {
				assert.ErrorContains(t, err, tt.want)
			}
		})
	}
}

func TestOnlyAnUnfitOwnerMayBeRelievedAtAnyTime(t *testing.T) {
	for _, unfit := range []bool{true, false} {
		var j Judge
		assert.NoError(t, j.Look(time.Minute, Sight{Served: true, Unfit: unfit}, Settings{}))
		j.Allow(1)
		j.Relieved(time.Minute)
		_, err := j.Moved(time.Minute)
		assert.Equal(t, unfit, err == nil, err)
	}
}
