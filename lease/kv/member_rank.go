package kv

import (
	"cmp"
	"strconv"
)

// MaxPriority is the last of the priorities that a member may be given; 0 is the first.
const MaxPriority = 1000

// Rank is what a member key says about the member's place in line for one lock.
type Rank struct {
	// Priority orders the members that are otherwise equal. The lower priority goes first.
	Priority int
	// Last puts the member behind the equally fit members, because a lock was stolen from it, or because its service is
	// flapping or has a warning.
	Last bool
	// Faulty says that the host fails a check, or has another fault. The member takes the lock only if no member is fit.
	Faulty bool
	// Remote says that the host lacks the address's subnet, which another member has. The member ranks behind the faulty
	// members too.
	Remote bool
}

// Tier orders the members by their fitness alone: 0 is fit, and then come faulty, remote, and both. An owner hands the lock to a
// member of a lower tier.
func (r Rank) Tier() int { return btoi(r.Faulty) + 2*btoi(r.Remote) }

// Demoted reports whether the member ranks behind others for any reason but its priority.
func (r Rank) Demoted() bool { return r.Last || r.Faulty || r.Remote }

// Compare puts the better rank first.
func (r Rank) Compare(o Rank) int { return cmp.Compare(r.number(), o.number()) }

// A member key has a Rank as one number: the priority, plus the weight of each flag that is set. Each weight is greater than the
// sum of all that count less, so the lower number is the better rank.
const (
	lastWeight   = MaxPriority + 1
	faultyWeight = 2 * lastWeight
	remoteWeight = 2 * faultyWeight
)

func (r Rank) number() int {
	return r.Priority + lastWeight*btoi(r.Last) + faultyWeight*btoi(r.Faulty) + remoteWeight*btoi(r.Remote)
}

func rankOf(number int) (r Rank) {
	r.Remote = number >= remoteWeight
	r.Faulty = number-r.number() >= faultyWeight
	r.Last = number-r.number() >= lastWeight
	r.Priority = number - r.number()
	return r
}

// MarshalJSON writes the rank as one number.
func (r Rank) MarshalJSON() ([]byte, error) {
	return strconv.AppendInt(nil, int64(r.number()), 10), nil
}

// UnmarshalJSON reads what MarshalJSON has written.
func (r *Rank) UnmarshalJSON(text []byte) error {
	number, err := strconv.Atoi(string(text))
	*r = rankOf(number)
	return err
}
