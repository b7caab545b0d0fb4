package state

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
	json "github.com/go-json-experiment/json/v1"
)

// Owner is what an agent wants readers of a record to know about itself: the
// text of a JSON object, or empty. Its fields become fields of the record. This
// package does not know their meaning; their names must differ from the names of
// a [Record]'s own fields.
type Owner string

// NewOwner encodes v, which must encode as a JSON object. One without fields is the empty
// Owner, as it is when it is read from a record.
func NewOwner(v any) (Owner, error) {
	b, err := json.Marshal(v)
	if err != nil {
		return "", fmt.Errorf("encoding the owner: %w", err)
	}
	if b[0] != '{' {
		return "", fmt.Errorf("encoding the owner: %T does not encode as a JSON object", v)
	}
	if len(b) == len("{}") {
		return "", nil
	}
	return Owner(b), nil
}

// Decode stores the owner's fields in v, which points to a struct or a map. An
// empty owner leaves v as it is.
func (o Owner) Decode(v any) error {
	if o == "" {
		return nil
	}
	return json.Unmarshal([]byte(o), v)
}

// Without returns the owner without fields of these names.
func (o Owner) Without(names ...string) Owner {
	if o == "" {
		return o
	}
	rest, _ := ownerOf([]byte(o), names) // an Owner is an object
	return rest
}

// Inline encodes the fields of before, of the owner and of after, in this order,
// as one JSON object. Before and after must encode as objects.
func (o Owner) Inline(before, after any) ([]byte, error) {
	var fields [][]byte
	for _, part := range []any{before, json.RawMessage(o), after} {
		if part, ok := part.(json.RawMessage); ok && len(part) == 0 {
			continue
		}
		object, err := json.Marshal(part)
		if err != nil {
			return nil, err
		}
		if inner := object[1 : len(object)-1]; len(inner) > 0 {
			fields = append(fields, inner)
		}
	}
	return fmt.Appendf(nil, "{%s}", bytes.Join(fields, []byte(","))), nil
}

// decodeInline stores a JSON object in v, and returns its fields other than known.
func decodeInline(object []byte, v any, known []string) (Owner, error) {
	if err := json.Unmarshal(object, v); err != nil {
		return "", err
	}
	return ownerOf(object, known)
}

// ownerOf returns the fields of a JSON object other than known, in their order. As
// in package json, names that differ in case only are equal.
func ownerOf(object []byte, known []string) (Owner, error) {
	dec := jsontext.NewDecoder(bytes.NewBuffer(object), json.DefaultOptionsV1())
	if _, err := dec.ReadToken(); err != nil { // the opening brace
		return "", err
	}
	fields := make([]byte, 0, 256) // each after a comma
	for dec.PeekKind() == '"' {
		token, err := dec.ReadToken()
		if err != nil {
			return "", err
		}
		name := token.String()
		value, err := dec.ReadValue()
		if err != nil {
			return "", err
		}
		if !slices.ContainsFunc(known, func(k string) bool { return strings.EqualFold(k, name) }) {
			fields, _ = jsontext.AppendQuote(append(fields, ','), name) // a token's text is UTF-8
			fields = append(append(fields, ':'), value...)
		}
	}
	if len(fields) == 0 {
		return "", nil
	}
	fields[0] = '{'
	// Encode them as NewOwner does, so that equal owners are equal strings.
	return NewOwner(json.RawMessage(append(fields, '}')))
}
