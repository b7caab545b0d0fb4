package kv

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

// largest is the longest value that Consul stores (limits.kv_max_value_size).
const largest = 512 << 10

// TestHostileValues writes malformed values into the keys of an address and of a node. Reading them must be cheap, and must
// not affect other addresses.
func TestHostileValues(t *testing.T) {
	many := func(format string) string {
		var b strings.Builder
		for i := 0; b.Len() < largest-64; i++ {
			fmt.Fprintf(&b, format, i)
		}
		return strings.TrimSuffix(b.String(), ",")
	}
	for name, value := range map[string]string{
		"nothing but zeros": string(make([]byte, largest)),
		"deep arrays":       strings.Repeat("[", largest),
		"deep objects":      strings.Repeat(`{"a":`, largest/5),
		"deep in a record":  `{"state":"held","node":"h9","x":` + strings.Repeat("[", 200000) + strings.Repeat("]", 200000) + "}",
		"wrong types":       `{"state":"held","node":["h9"],"vips":"b","before":7}`,
		"a newer version":   `{"state":"suspended","node":"h9","vips":{"b":{"priority":1}}}`,
		"numbers too large": `{"state":"held","node":"h9","vips":{"b":1e99},"hops":1e99}`,
		"many priorities":   `{"state":"held","vips":{` + many(`"b%d":1,`) + `}}`,
		"many reasons":      `{"state":"held","vips":{},"ineligible":{` + many(`"%d":["b"],`) + `}}`,
		"many not eligible": `{"state":"held","vips":{},"ineligible":{"x":[` + many(`"b%d",`) + `]}}`,
		"many before":       `{"state":"held","before":[` + many(`{"node":"n%d"},`) + `]}`,
		"a long name":       `{"state":"held","node":"` + strings.Repeat("x", largest-64) + `"}`,
		"a long reason":     `{"state":"released","node":"h9","reason":"` + strings.Repeat("x", largest-64) + `"}`,
		"a long unknown":    `{"state":"held","node":"h9","x":"` + strings.Repeat("x", largest-64) + `"}`,
	} {
		t.Run(name, func(t *testing.T) {
			require.LessOrEqual(t, len(value), largest)
			s := beside("b", []byte(value), []byte(value), []byte(value))
			requireHealthy(t, s)
			requireSuccessor(t, s, "b")
			require.NotEmpty(t, s.Remarks("b"))
		})
	}
}

// beside returns keys with a healthy address, a, and with the given values for another address and another node.
func beside(name string, lock, member, text []byte) *State {
	pairs := api.KVPairs{
		{Key: "p/" + name + "/.lock", ModifyIndex: 4, Value: lock},
		{Key: "p/.members/" + name, ModifyIndex: 5, Session: "s9", Value: member},
		{Key: "p/" + name + "/pin", ModifyIndex: 6, Value: text},
		{Key: "p/" + name + "/release", ModifyIndex: 7, Value: text},
		{Key: "p/a/.lock", ModifyIndex: 8, Session: "s1", Value: []byte(`{"state":"held","node":"h1","session":"s1"}`)},
		{Key: "p/.members/h1", ModifyIndex: 9, Session: "s1", Value: []byte(`{"vips":{"a":100}}`)},
	}
	return newState(NewKeys("p"), pairs, 10)
}

// requireHealthy checks that h1 still holds a, and keeps it.
func requireHealthy(t *testing.T, s *State) {
	t.Helper()
	require.Equal(t, "h1", s.ServedBy("a"))
	require.NoError(t, s.Ineligible("a", "h1"))
	require.NoError(t, s.Transfer("a", "h1", 0).Reason)
}

// requireSuccessor checks that a next owner can write its record whatever it has found: Consul
// stores it, and everybody can read it.
func requireSuccessor(t *testing.T, s *State, name string) {
	t.Helper()
	found := s.Locks[name].Record
	next := Record{
		State: RecordHeld, Node: "h1", Session: "s1",
		Before: found.MayAnswer(), Contested: found.Contested, Unheard: found.Unheard, Moved: found.MovedFrom("", 0),
	}
	for _, r := range []Record{next, found.Orphaned(), found.Unserved(), found.Deleted([]string{"h1"})} {
		value := r.Encode()
		require.LessOrEqual(t, len(value), maxRecord)
		read := ParseRecord(value)
		require.Equal(t, read, ParseRecord(read.Encode()))
	}
	read := ParseRecord(next.Encode())
	require.Equal(t, "h1 s1", read.Node+" "+read.Session)
	require.Equal(t, len(next.Before) > 0, len(read.Before) > 0, "somebody may still have the address")
}

// FuzzState checks that whatever others have written, every text of a State is one line of
// printable text, a healthy address stays as it is, and the address can get an owner.
func FuzzState(f *testing.F) {
	record := `{"state":"held","node":"h9\n","mac":"\u001b[2J","reason":"x","before":[{"node":"h8"}],"moved":{"reason":"y"}}`
	member := `{"vips":{"b":100},"ineligible":{"\u202e":["c"]},"unfit":{"x\u009b":["b"]},"failing":{"y":["b"]}}`
	f.Add("b", []byte(record), []byte(member), []byte("h9\n"), true)
	f.Add("10.77.0.100", []byte(`{"state":"contested","node":"h1","contested":{"mac":"\n","tries":-1}}`), []byte(`{"vips":{"b":-9}}`), []byte("-"), false)
	f.Add("b\x1b", []byte(`{"state":"handover","from":"h2","node":"h9","hops":7,"at":"2026-11-22T05:11:37Z"}`), []byte(`{}`), []byte("\x00"), true)
	f.Fuzz(func(t *testing.T, name string, lock, member, text []byte, held bool) {
		if name == "a" || name == "h1" {
			t.Skip("it belongs to the healthy address")
		}
		s := beside(name, lock, member, text)
		requireHealthy(t, s)
		requireSuccessor(t, s, name)
		requirePrintable(t, s)
	})
}

// requirePrintable checks everything that people see of a State.
func requirePrintable(t *testing.T, s *State) {
	t.Helper()
	texts := []string{fmt.Sprint(s.CheckName("unknown"))}
	for _, name := range s.Names() {
		r := s.Locks[name].Record
		texts = append(texts, name, s.Pin(name), s.Situation(name), s.ContendersText(name), s.WhyFailing(name), fmt.Sprint(s.Ineligible(name, "h1")),
			r.Node, r.From, r.Session, r.Reason, r.Version, r.TTL, r.Nonce, r.TookFrom, string(r.Encode()))
		texts = append(texts, fmt.Sprint(r.Owner))
	}
	for node, m := range s.Members {
		texts = append(texts, node, string(m.Encode()))
	}
	for _, text := range texts {
		require.Equal(t, printable.Line(text), text)
	}
}
