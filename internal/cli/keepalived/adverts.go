package keepalived

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/config"
)

// A backup takes over when so many advertisements have not come, at this interval (RFC 5798, section 6.1).
const (
	defaultMissedAdverts  = 3
	defaultAdvertInterval = time.Second
)

// The range of keepalived's advert_int.
const (
	minAdvertSeconds = 0.01
	maxAdvertSeconds = 255
)

// The limits of a host check. maxMisses is also that of keepalived's down_timer_adverts.
const (
	minMisses        = 3
	maxMisses        = 100
	minProbeInterval = 5 * time.Millisecond
)

// steadyMisses is how many probes a quick host check sends if it can, so that a few lost frames move nothing.
const steadyMisses = 8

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

// silence returns how long keepalived bears a silent master of an instance. version is the file's vrrp_version.
func (i *instance) silence(version string) time.Duration {
	if i.settings["native_ipv6"] != nil || i.advertisesIPv6() {
		version = "3"
	}
	if d := i.settings["version"]; d != nil {
		version = d.argument()
	}
	a := i.adverts
	if version != "3" { // VRRPv2 has whole seconds
		a.interval = max(a.interval.Round(time.Second), time.Second)
	}
	return a.silence()
}

func (i *instance) advertisesIPv6() bool {
	first := slices.IndexFunc(i.addresses, func(a address) bool { return a.advertised })
	return first >= 0 && strings.Contains(i.addresses[first].keyword(), ":")
}

// hostCheck returns the host check of a unit. A sync group moves only when all its members miss their master.
func (u *unit) hostCheck(version string) config.HostCheck {
	slowest := slices.MaxFunc(u.members, func(a, b *instance) int { return cmp.Compare(a.silence(version), b.silence(version)) })
	silence := slowest.silence(version)
	if silence > config.DefaultCheckTTL {
		slowest.warn(slowest.adverts.last, "keepalived bears %s of silence. The result has a slow host_check, but Consul ends the session "+
			"of a silent host after about %s, and then its addresses move. Drain a host before a longer pause", silence, config.DefaultCheckTTL)
	}
	return hostCheckFor(silence)
}

// hostCheckFor returns a host check that bears as much silence as keepalived, or the zero value for the default. It keeps more
// patience than keepalived's default, which has a reason such as virtual machines that pause, and less than our default.
func hostCheckFor(silence time.Duration) config.HostCheck {
	switch {
	case silence > (adverts{}).silence():
		seconds := int((silence + time.Second - 1) / time.Second)
		return config.HostCheck{Interval: time.Second, Misses: min(seconds, maxMisses)}
	case silence < config.DefaultHostCheckPause:
		interval := min(max((silence/steadyMisses).Truncate(time.Millisecond), minProbeInterval), config.DefaultHostCheckInterval)
		return config.HostCheck{Interval: interval, Misses: max(int(silence/interval), minMisses)}
	}
	return config.HostCheck{}
}
