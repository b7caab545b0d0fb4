package binding

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestRefreshLifetime(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	for name, test := range map[string]struct{ sessionTTL, endsIn, want time.Duration }{
		"just after a bind":           {30 * s, 4 * s, 9 * s},
		"the last before the period":  {30 * s, 2100 * ms, 9 * s},
		"early in the period":         {30 * s, 1900 * ms, 8 * s},
		"late in the period":          {30 * s, 900 * ms, 7 * s},
		"after the period":            {30 * s, -time.Hour, 7 * s},
		"a short session":             {9500 * ms, 4 * s, 8 * s},
		"dead_man raised by a reload": {5 * s, 4 * s, 7 * s},
	} {
		assert.Equal(t, test.want, refreshLifetime(7*s, test.sessionTTL, test.endsIn), name)
	}
}

func TestSkipsRefresh(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	for name, test := range map[string]struct {
		left, endsIn time.Duration
		want         bool
	}{
		"before the period":      {7 * s, 2100 * ms, false},
		"early in the period":    {7 * s, 1900 * ms, true},
		"late in the period":     {6 * s, 100 * ms, true},
		"after the period":       {7 * s, 0, false},
		"near the hold deadline": {5900 * ms, s, false},
		"unbound":                {-time.Hour, s, false},
	} {
		assert.Equal(t, test.want, skipsRefresh(7*s, test.left, test.endsIn), name)
	}
}

// ntpd closes its socket when it finds an address missing, so a restored address needs a quiet period too.
func TestABindOrARestorationBeginsAQuietPeriodForAllAddresses(t *testing.T) {
	f := newFakeHost()
	binder := NewBinder(f)
	a := binder.Address(7, netip.Prefix{}, f.Now)
	other := binder.Address(8, netip.Prefix{}, f.Now)
	permit := BidPermit(time.Hour, always)
	a.Put(permit)
	assert.Equal(t, quietEnds, other.quiet.endsIn(f.Now()), "after a bind")
	f.pause(time.Minute)
	a.Put(permit)
	assert.Negative(t, other.quiet.endsIn(f.Now()), "after a refresh")
	f.missing = true
	a.Put(permit)
	assert.Equal(t, quietEnds, other.quiet.endsIn(f.Now()), "after a restoration")
}
