package keepalived

import (
	"cmp"
	"time"

	"github.com/consul-vip/consul-vip/config"
)

// A backup takes over when so many advertisements have not come, at this interval (RFC 5798, section 6.1).
const (
	defaultMissedAdverts  = 3
	defaultAdvertInterval = time.Second
)

// The range of keepalived's advert_int.
const minAdvertSeconds, maxAdvertSeconds = 0.01, 255

// maxMisses is the limit of host_check { misses }, and of keepalived's down_timer_adverts.
const maxMisses = 100

// adverts holds the settings that decide how long a master may be silent. Zero stands for the default.
type adverts struct {
	interval time.Duration
	missed   int
	last     *directive // that has made keepalived more patient
}

// read reads advert_int, down_timer_adverts or vrrp_down_timer_adverts.
func (a *adverts) read(notes *comment, d *directive) {
	before := a.silence()
	if d.keyword() == "advert_int" {
		a.interval = notes.timer(d, minAdvertSeconds, maxAdvertSeconds, a.interval)
	} else {
		a.missed = notes.count(d, 1, maxMisses, a.missed)
	}
	if a.silence() > before {
		a.last = d
	}
	notes.leaveOut(d)
}

// silence returns how long keepalived bears a silent master.
func (a adverts) silence() time.Duration {
	return cmp.Or(a.interval, defaultAdvertInterval) * time.Duration(cmp.Or(a.missed, defaultMissedAdverts))
}

// hostCheck returns a host check that is as patient as keepalived is with a unit, or the zero value unless somebody has made
// keepalived more patient than its default. That has a reason, such as virtual machines that pause.
func (u *unit) hostCheck() config.HostCheck {
	slowest := u.members[0]
	for _, i := range u.members {
		if i.adverts.silence() > slowest.adverts.silence() {
			slowest = i
		}
	}
	silence := slowest.adverts.silence()
	if silence <= (adverts{}).silence() {
		return config.HostCheck{}
	}
	if silence > config.DefaultCheckTTL {
		slowest.warn(slowest.adverts.last, "keepalived bears %s of silence. The result has a slow host_check, but Consul ends the session "+
			"of a silent host after about %s, and then its addresses move. Drain a host before a longer pause", silence, config.DefaultCheckTTL)
	}
	seconds := int((silence + time.Second - 1) / time.Second)
	return config.HostCheck{Interval: time.Second, Misses: min(seconds, maxMisses)}
}
