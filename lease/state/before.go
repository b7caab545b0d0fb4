package state

import "time"

// Before is an owner whose kernel may still have an address that has a new owner.
// A Before without a Node is an owner of whom nothing is known.
type Before struct {
	Node  string `json:"node,omitempty"`
	Owner Owner  `json:"-"`
	TTL   string `json:"ttl,omitempty"`  // of its session
	Keep  string `json:"keep,omitempty"` // see [Record].Keep
	// Lapsed says that the address's lifetime has ended since the owner fell silent. Only a running process can
	// still have the address, and that one unbinds it when it hears another owner.
	Lapsed bool `json:"lapsed,omitempty"`
}

// plainBefore is a Before without its JSON methods, and so without its owner's fields.
type plainBefore Before

// beforeFields are the names of a Before's own fields.
var beforeFields = []string{"node", "ttl", "keep", "lapsed"}

// MarshalJSON implements [encoding/json.Marshaler].
func (b Before) MarshalJSON() ([]byte, error) {
	return b.Owner.Inline(plainBefore{Node: b.Node}, plainBefore{TTL: b.TTL, Keep: b.Keep, Lapsed: b.Lapsed})
}

// UnmarshalJSON implements [encoding/json.Unmarshaler].
func (b *Before) UnmarshalJSON(object []byte) (err error) {
	var plain plainBefore
	plain.Owner, err = decodeInline(object, &plain, beforeFields)
	if err == nil {
		*b = Before(plain)
	}
	return err
}

// longestTTL is the longest TTL that Consul takes for a session.
const longestTTL = 24 * time.Hour

// OwnerTTL is how long after its last renewal the owner may answer, or fallback if that is unknown.
func (b Before) OwnerTTL(fallback time.Duration) time.Duration {
	if d, err := time.ParseDuration(b.TTL); err == nil && d > 0 && d <= longestTTL {
		return d
	}
	return fallback
}
