package kv

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
)

// What releases up to 0.15.0 have stored has some facts only as English text. This file turns such text into the missing fields, at the
// moment of decoding. No other code decides by a sentence. Its texts are those of the old releases, and never change.

// storedFacts are the reasons in records and the details in journals, by their beginnings.
var storedFacts = map[string]cause.Fact{
	"pinned to that node":               cause.Pinned,
	"this node is drained":              cause.Drained,
	"stopped by signal":                 cause.Signal,
	"that node serves the address":      cause.Served,
	"taken over by":                     cause.TakenOver,
	"session lost: no such session":     cause.NoSession,
	"lock lost: its key has no session": cause.NoSession,

	"its session ended while Consul did not answer":               cause.InferredOutage,
	"the keys in Consul show that the lock has moved on":          cause.InferredOutage,
	"its session ended soon after a request to Consul had failed": cause.AfterFailure,

	"stopped without releasing it":                               cause.Crashed,
	"its session ended while its host still answered":            cause.Crashed,
	"this host's previous process ended without releasing it":    cause.Crashed,
	"kept through an outage of Consul":                           cause.Kept,
	"taken over without the lock, because Consul did not answer": cause.StoodIn,
	"consul lock or another program had the lock":                cause.Foreign,
}

// StoredFact returns the fact of a record or of a journal's entry: the stored fact if there is one, or else the fact that its
// sentence states.
func StoredFact(has cause.Fact, sentence string) cause.Fact {
	if has != "" || sentence == "" {
		return has
	}
	sentence = Gist(sentence)
	for begins, fact := range storedFacts {
		if strings.HasPrefix(sentence, begins) {
			return fact
		}
	}
	return ""
}

// storedCauses are the reasons on which agents act, for the records from before there were causes.
var storedCauses = map[string]cause.Cause{
	"the service is not fit":         cause.FailedCheck,
	"its service has left this node": cause.ServiceLeft,
}

// addStoredFacts adds what a record lacks.
func (r *Record) addStoredFacts() {
	r.Cause = cmp.Or(r.Cause, string(storedCauses[r.Reason]))
	r.Fact = StoredFact(r.Fact, r.Reason)
	if r.Moved != nil {
		r.Moved.Fact = StoredFact(r.Moved.Fact, r.Moved.Reason)
	}
}

// addStoredMeanings adds the meanings to a member's key that has none. A saved file has such keys.
func (m *Member) addStoredMeanings() {
	if m.Meanings != nil {
		return
	}
	m.Meanings = map[string]Meaning{}
	for _, reasons := range []map[string][]string{m.Ineligible, m.Unfit, m.Warning, m.Failing} {
		for reason := range reasons {
			m.Explain(reason, storedMeaning(reason))
		}
	}
}

var boundByOther = regexp.MustCompile(` to (\S+) by another program$`)

// storedMeaning knows the reasons on which an agent acts when it starts from its saved file.
func storedMeaning(reason string) Meaning {
	if bound := boundByOther.FindStringSubmatch(reason); bound != nil {
		return Meaning{Kind: OtherProgram, Interface: bound[1]}
	}
	if strings.HasPrefix(reason, "no such interface") {
		return Meaning{Kind: NoInterface}
	}
	return Meaning{}
}

// StoredDeclined returns [Meaning].Declined for the result of a check that was stored without it.
func StoredDeclined(result string) bool {
	return strings.HasPrefix(result, "status 503") || strings.HasPrefix(result, "exit status")
}
