package availability

import (
	"errors"
	"fmt"
	"time"
)

// gathering is how much longer than its bound a cause explains a move: the rest of a group follows after a second.
const gathering = 3 * time.Second

// The moves of an address that one cause explains.
const (
	MovesAlone       = 1
	MovesAmongOthers = 2 // the first successor may be the one that another fault hits
)

// A Sight is what is true of an address at one moment.
type Sight struct {
	// Served: a client gets an answer, and from a fit host if there is one.
	Served bool
	// Unfit: that host is not fit.
	Unfit bool
	// Servable: a fit, eligible member on the client's segment reaches a Consul that commits, or may stand in. No
	// operator withholds the address, and no stranger has it.
	Servable bool
	// Owed: the owner does not reach Consul, but may keep the address, and nothing else has happened to it.
	Owed bool
}

// A Judge judges one address. Times count from any fixed moment. The zero Judge has seen no cause.
type Judge struct {
	cause    Cause // the latest one that has moved the deadline
	from     time.Duration
	deadline time.Duration
	sum      time.Duration // of the bounds since the address was last settled; all are due again when it can be served
	moves    int           // that the causes still explain
	waived   time.Duration // until then moves are not counted
	unfit    bool          // an unfit host answered, because no other could
	blocked  bool          // the address was down, and could not be served
}

// Settled reports whether no cause has an effect on the address any more.
func (j *Judge) Settled(now time.Duration) bool { return !j.blocked && now > j.deadline }

// Disturb notes a cause that explains some moves. Its bound adds to what is left of the earlier ones.
func (j *Judge) Disturb(now time.Duration, c Cause, s Settings, moves int) {
	if c == Harmless {
		return
	}
	if j.Settled(now) && !j.unfit {
		j.sum = 0
	}
	if j.Settled(now - gathering) {
		j.moves = 0
	}
	j.sum, j.moves = j.sum+s.Bound(c), j.moves+moves
	j.extend(now, c, min(max(j.deadline-now, 0)+s.Bound(c), max(s.Ceiling(), s.Bound(c))))
}

// Allow lets the causes so far explain more moves. It adds no time.
func (j *Judge) Allow(moves int) { j.moves += moves }

// Waive lets the address be down for d from now on, and move any number of times. It is for the limits of the product.
// It adds nothing up, so it may be called for as long as a limit applies.
func (j *Judge) Waive(now time.Duration, c Cause, d time.Duration) {
	j.waived = max(j.waived, now+d+gathering)
	j.extend(now, c, d)
}

func (j *Judge) extend(now time.Duration, c Cause, d time.Duration) {
	if now+d > j.deadline {
		j.cause, j.from, j.deadline = c, now, now+d
	}
}

// Forget ends all excuses. Call it when the cluster has been quiet, so that a long bound does not cover the next cause.
func (j *Judge) Forget() { *j = Judge{unfit: j.unfit, blocked: j.blocked} }

// Look returns an error if the address is down without an excuse.
func (j *Judge) Look(now time.Duration, sight Sight, s Settings) error {
	blocked := j.blocked || j.unfit
	j.blocked, j.unfit = !sight.Served && !sight.Servable, sight.Served && sight.Unfit
	switch {
	case sight.Served:
		return nil
	case sight.Owed:
		return errors.New("is down, although its owner may keep it")
	case !sight.Servable:
		return nil
	case blocked: // nothing could be done about the causes until now
		j.moves = max(j.moves, MovesAlone)
		j.extend(now, Return, max(s.Bound(Return), min(j.sum, s.Ceiling())))
	}
	if now <= j.deadline {
		return nil
	}
	return fmt.Errorf("is down %s", j.since(now))
}

// Relieved notes that a fit host has taken the address. If an unfit one had it because no other could, that host has
// returned sooner than it had to, and its move is not late. Call it before Moved.
func (j *Judge) Relieved(now time.Duration) {
	if j.unfit {
		j.extend(now, Return, 0)
	}
}

// Moved counts a move. It returns an error if nothing explains that the address has another owner now, and waived if
// only a call of Waive does.
func (j *Judge) Moved(now time.Duration) (waived bool, err error) {
	late := now > j.deadline+gathering
	switch {
	case j.blocked:
		return false, nil
	case !late && j.moves > 0:
		j.moves--
		return false, nil
	case now < j.waived:
		return true, nil
	case late:
		return false, fmt.Errorf("has moved %s", j.since(now))
	}
	return false, fmt.Errorf("has moved more often than its causes explain, %s", j.since(now))
}

// Excused returns the latest cause that excuses the address, when it came, and the bound since then.
func (j *Judge) Excused() (c Cause, at, bound time.Duration) {
	return j.cause, j.from, j.deadline - j.from
}

func (j *Judge) since(now time.Duration) string {
	if j.deadline == 0 {
		return "without a cause"
	}
	return fmt.Sprintf("%s after %s, whose bound is %s", (now - j.from).Round(time.Millisecond), j.cause, j.deadline-j.from)
}
