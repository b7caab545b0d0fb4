package kv

import (
	"regexp"
	"strings"
)

// Up to 0.15.0, some facts stood in Consul only as English text. This file turns such text into the fields that it lacks, at the
// moment of decoding. No other code looks into a sentence. Its texts are those of the old releases, and never change.

// Part 1 stays for good, because it serves stored data.

// storedMeanings adds the meanings to a member's key that has none. A saved file has such keys.
func (m *Member) storedMeanings() {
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
	return livingMeaning(reason)
}

// StoredDeclined returns [Meaning].Declined for the result of a check that was stored or sent without it.
func StoredDeclined(result string) bool {
	return strings.HasPrefix(result, "status 503") || strings.HasPrefix(result, "exit status")
}

// Part 2 serves only running agents of 0.15.0. It goes with the release after 0.16.0, and so does the use of StoredDeclined
// for their sockets.

var checkResult = regexp.MustCompile(`^check (\S+): (.*)`)

// livingMeaning knows the reasons that matter only while their member runs.
func livingMeaning(reason string) Meaning {
	if mac, blocks := strings.CutPrefix(reason, "another machine answers for the address, with the MAC "); blocks {
		return Meaning{Kind: Stranger, MAC: mac}
	}
	var m Meaning
	if check := checkResult.FindStringSubmatch(reason); check != nil {
		m.Check, m.Result = check[1], check[2]
	} else if !strings.HasPrefix(reason, "its service is not healthy") {
		return Meaning{}
	}
	if strings.HasSuffix(reason, "has not run yet") {
		return Meaning{Kind: NoResult, Check: m.Check}
	}
	m.Kind, m.Declined = NotPassing, StoredDeclined(m.Result)
	return m
}
