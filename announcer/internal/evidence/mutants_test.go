package evidence

import (
	"slices"
	"testing"

	"github.com/consul-vip/consul-vip/internal/testkit/mutant"
)

// brokenRules each break one part of a rule.
var brokenRules = []struct{ name, file, right, wrong string }{
	{"1 one cleared suspect is enough", "judge.go", "!cleared {\n\t\t\treturn false", "true {\nreturn cleared"},
	{"1 a new MAC is no suspect", "judge.go", "if !slices.ContainsFunc(", "if false && !slices.ContainsFunc("},
	{"2 a claim leaves the release", "suspect.go", "s.release = release{}\n\ts.silence", "s.silence"},
	{"2 a claim leaves the silence", "suspect.go", "release{}\n\ts.silence = silence{}", "release{}"},
	{"2 a silence lasts for ever", "judge.go", "silenceLasts = time.Second", "silenceLasts = time.Hour"},
	{"3 a switch always erases", "judge.go", "maybeSwitch && j.Distinct", "false"},
	{"3 a switch never erases", "judge.go", "onlyNames && s.claims > 0", "onlyNames"},
	{"3 all answers look different", "judge.go", "maybeSwitch && j.Distinct", "maybeSwitch"},
	{"4 an earlier request confirms", "series.go", "asked < r.waiting[0]", "false"},
	{"4 the oldest probe counts", "series.go", "last(r.waiting[:sent])", "last(r.waiting[:min(sent, 1)])"},
	{"4 a probe counts twice", "series.go", "latest <= last(r.confirmed)", "latest == never"},
	{"5 one answer less", "suspect.go", "len(r.confirmed) >= n", "len(r.confirmed) >= n-1"},
	{"5 no fresh probe", "suspect.go", "len(r.confirmed) > 0 && r.fresh", "r.fresh"},
	{"6 one probe less", "suspect.go", "s.lackOf(q.confirmed, n)", "s.lackOf(q.confirmed, n-1)"},
	{"6 no pause", "suspect.go", "probes[0]+s.terms.Pause", "probes[0]"},
	{"6 one probe after the pause", "suspect.go", "early+2", "early+1"},
	{"6 no time for the answer", "suspect.go", "probes[n-1] + s.terms.Answer", "probes[n-1]"},
	{"6 the socket is not read", "suspect.go", "s.silentBy(s.read)", "s.silentBy(max(s.read, s.probed))"},
	{"6 no witness is needed", "suspect.go", "if at >= s.judge.Expiry", "if true"},
	{"7 no more probes without a witness", "suspect.go", "LoneFactor = 2", "LoneFactor = 1"},
	{"7 a witness is needed for ever", "suspect.go", "if at >= s.judge.Expiry", "if false"},
	{"8 an answer for its own address is no life", "suspect.go", "s.lives(at)\n\tif r", "if r"},
	{"8 an answer leaves the silence", "suspect.go", "s.judge.Terms\n\t\ts.silence = silence{}", "s.judge.Terms"},
	{"8 pings count for ever", "suspect.go", "if at < s.judge.Expiry", "if true"},
	{"8 a flooded host gets no more probes", "suspect.go", "n *= floodFactor", ""},
	{"8 a host that is heard keeps short terms", "suspect.go", "s.heard = at\n\t\ts.terms = s.judge.Terms", "s.heard = at"},
	{"9 a release is trusted", "suspect.go", "r.fresh > s.trusted", "r.fresh > 0"},
	{"9 a silence is trusted", "suspect.go", "s.terms.Pause, s.trusted)", "s.terms.Pause, 0)"},
}

// foundExhaustively are broken rules that TestAllSchedules must find alone, because a silence rests on them.
var foundExhaustively = []string{"6 no pause", "6 no witness is needed"}

func TestMutations(t *testing.T) {
	for _, m := range brokenRules {
		tests := "Free|AllSchedules"
		if slices.Contains(foundExhaustively, m.name) {
			tests = "AllSchedules"
		}
		t.Run(m.name, func(t *testing.T) { mutant.Find(t, m.file, m.right, m.wrong, tests) })
	}
}
