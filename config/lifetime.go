package config

import (
	"fmt"
	"time"

	"github.com/hashicorp/hcl/v2"
)

// Three times decide what happens when an owner is killed or cut off:
//
//	check_ttl + 2s <= dead_man < session_ttl - 1s
//
// The right side is about safety, so a violation is an error: the address must leave the
// kernel before the session can expire. The left side is about availability, so a violation
// is a warning: the address of a killed owner is gone before its lock is free, and no host
// answers in between.
const (
	// shortestDeadMan is twice the interval at which an address is refreshed.
	shortestDeadMan = 2 * time.Second
	// takeoverMargin covers the age of the last refresh, and the time until a successor
	// learns that the check has expired.
	takeoverMargin = 2 * time.Second
	// shortestDefaultCheckTTL is the default of the first release. A shorter one would end
	// sessions that the same configuration kept there, as at a restart of the Consul agent.
	shortestDefaultCheckTTL = 3 * time.Second
)

// LeastDeadMan is the shortest lifetime with which the address of a killed owner stays until
// its lock is free, given the TTL of the check. Without a check, it is the shortest valid
// lifetime.
func LeastDeadMan(check time.Duration) time.Duration {
	if check == 0 {
		return shortestDeadMan
	}
	return check + takeoverMargin
}

// deadManLimit is the hold deadline, a second before the session can expire.
func deadManLimit(session time.Duration) time.Duration { return session - time.Second }

// deadMan accepts lifetimes that end before another instance can hold the lock.
func deadMan(session time.Duration) func(string) (time.Duration, string) {
	limit := deadManLimit(session)
	inBounds := duration(shortestDeadMan, limit-1,
		fmt.Sprintf("dead_man must be at least %s and less than %s (session_ttl - 1s).", shortestDeadMan, limit))
	return func(s string) (time.Duration, string) {
		d, complaint := inBounds(s)
		if complaint == "" && d%time.Second != 0 {
			return 0, fmt.Sprintf("%q is not in whole seconds, the kernel's unit for address lifetimes.", s)
		}
		return d, complaint
	}
}

// defaultDeadMan follows a long check_ttl, as far as session_ttl allows.
func defaultDeadMan(c Consul) time.Duration {
	least := (LeastDeadMan(c.CheckTTL) + time.Second - 1).Truncate(time.Second)
	longest := (deadManLimit(c.SessionTTL) - 1).Truncate(time.Second)
	return min(max(DefaultDeadMan, least), longest)
}

// defaultCheckTTL follows the shortest dead_man: all addresses share one check.
func defaultCheckTTL(vips []VIP) time.Duration {
	ttl := DefaultCheckTTL
	for i := range vips {
		if !vips[i].Unbound {
			ttl = min(ttl, vips[i].DeadMan-takeoverMargin)
		}
	}
	return max(ttl, shortestDefaultCheckTTL)
}

// lifetimeKeys are the keys whose defaults depend on each other.
type lifetimeKeys struct {
	checkTTL *hcl.Attribute   // nil if it is not set
	deadMan  []*hcl.Attribute // for each of Config.Settings
}

// lifetimes completes check_ttl, and warns of each address that leaves the kernel before its
// lock is free.
func (c *checker) lifetimes(cfg *Config) {
	vips := cfg.Settings()
	if c.lifetime.checkTTL == nil {
		cfg.Consul.CheckTTL = defaultCheckTTL(vips)
	}
	least := LeastDeadMan(cfg.Consul.CheckTTL)
	for i, key := range c.lifetime.deadMan {
		vip := &vips[i]
		if vip.Unbound || vip.DeadMan >= least {
			continue
		}
		effect := fmt.Sprintf("dead_man is %s, less than %s (check_ttl + 2s). If the owner is killed, "+
			"the address expires before the lock is free, and no host answers until then.", vip.DeadMan, least)
		if isSet(key) {
			c.warn("Short dead_man", key.Expr.Range(), effect+" Raise dead_man or lower check_ttl.")
		} else { // session_ttl has limited the default
			c.warn("Long check_ttl", c.lifetime.checkTTL.Expr.Range(), effect+" Raise session_ttl or lower check_ttl.")
		}
	}
}
