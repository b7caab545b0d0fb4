package cause

// Fact tells a program more about a move, where its [Cause] is too coarse. Most moves have none. Records and journals store it,
// so a value never changes.
type Fact string

// The facts that an owner knows when it gives an address up.
const (
	Pinned    Fact = "pinned"     // a pin names the successor
	Drained   Fact = "drained"    // the owner's node is drained
	Signal    Fact = "signal"     // a signal has stopped the agent
	Served    Fact = "served"     // the successor already serves the address as a stand-in
	TakenOver Fact = "taken-over" // another member has taken this host for dead
	NoSession Fact = "no-session" // the session was destroyed, or the lock was taken off it
	// InferredOutage says that the owner blames an outage of Consul, but has only seen failed requests.
	InferredOutage Fact = "inferred-outage"
	// AfterFailure says that Consul failed too briefly for that. An operator may just as well have destroyed the session.
	AfterFailure Fact = "after-failure"
)

// The facts that an owner knows when it gets an address.
const (
	Crashed Fact = "crashed"  // the previous owner has left no word
	Kept    Fact = "kept"     // the owner has served the address through an outage, and only got the lock
	StoodIn Fact = "stood-in" // the owner has no lock
	Foreign Fact = "foreign"  // another program, such as `consul lock`, had the lock before
)

// Wrap gives err the fact f, and keeps its text and its cause. err must not be nil.
func (f Fact) Wrap(err error) error { return Tag(err, f) }

// FactOf returns the fact of err, or an empty one.
func FactOf(err error) Fact { return TagOf[Fact](err) }
