package availability

import (
	"errors"
	"fmt"
	"time"
)

// gathering is how much longer than its bound a cause explains a move: the rest of a group follows after a second.
const gathering = 3 * time.Second

// A Sight is what is true of an address at one moment.
type Sight struct {
	// Served: a client gets an answer, and from a fit host if there is one.
	Served bool
	// Unfit: that host is not fit.
	Unfit bool
	// Servable: a fit, eligible member on the client's segment reaches a Consul that commits, no operator withholds the
	// address, and no stranger has it.
	Servable bool
	// Owed: the owner does not reach Consul, but may keep the address, and nothing else has happened to it.
	Owed bool
}

// A Judge judges one address. Times count from any fixed moment. The zero Judge has seen no cause.
type Judge struct {
	cause    Cause // of the deadline
	from     time.Duration
	deadline time.Duration
	latest   Cause // it may still have an effect when the address can be served again
	unfit    bool  // an unfit host answered, because no other could
	blocked  bool  // the address was down, and could not be served
}

// Disturb notes a cause, which excuses the address for its bound from now on.
func (j *Judge) Disturb(now time.Duration, c Cause, s Settings) {
	j.latest = c
	j.excuse(now, c, s)
}

// Forget ends all excuses. Call it when the cluster has been quiet, so that a long bound does not cover the next cause.
func (j *Judge) Forget() { j.cause, j.from, j.deadline, j.latest = Harmless, 0, 0, Harmless }

func (j *Judge) excuse(now time.Duration, c Cause, s Settings) {
	if until := now + s.Bound(c); c != Harmless && until > j.deadline {
		j.cause, j.from, j.deadline = c, now, until
	}
}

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
	case blocked: // nothing could be done about the latest cause until now
		j.excuse(now, Return, s)
		j.excuse(now, j.latest, s)
	}
	if now <= j.deadline {
		return nil
	}
	return fmt.Errorf("is down %s", j.since(now))
}

// Moved returns an error if no cause explains that the address has another owner now.
func (j *Judge) Moved(now time.Duration) error {
	if j.blocked || now <= j.deadline+gathering {
		return nil
	}
	return fmt.Errorf("has moved %s", j.since(now))
}

// rejoinTime is how long the holder of a lock leaves the address to a member that serves it without Consul.
const rejoinTime = 15 * time.Second

// MayGiveWay reports whether an owner without Consul may be told to give way now, with on_outage = "failover". It
// serves until then, so the wait for its return is no part of a bound.
func (j *Judge) MayGiveWay(now time.Duration) bool {
	return j.cause == NoConsul && now < j.deadline+rejoinTime
}

// Excused returns the cause that excuses the address longest, when it came, and its bound.
func (j *Judge) Excused() (c Cause, at, bound time.Duration) {
	return j.cause, j.from, j.deadline - j.from
}

func (j *Judge) since(now time.Duration) string {
	if j.deadline == 0 {
		return "without a cause"
	}
	return fmt.Sprintf("%s after %s, whose bound is %s", (now - j.from).Round(time.Millisecond), j.cause, j.deadline-j.from)
}
