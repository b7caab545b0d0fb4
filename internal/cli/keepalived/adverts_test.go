package keepalived

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

func TestHostCheck(t *testing.T) {
	const ms = time.Millisecond
	const version3, quick = "global_defs {\nvrrp_version 3\n}\n", "advert_int 0.1\n"
	ipv6 := func(lines string) string {
		return "vrrp_instance A {\nvirtual_ipaddress { fd77::1 }\n" + lines + "\n}\n"
	}
	byDefault := config.HostCheck{Interval: config.DefaultHostCheckInterval, Misses: config.DefaultHostCheckMisses}
	in300ms := config.HostCheck{Interval: 25 * ms, Misses: 12}
	for name, tt := range map[string]struct {
		src  string
		want config.HostCheck
	}{
		"keepalived's default":     {inInstance(""), byDefault},
		"quick":                    {inInstance(quick + "version 3"), in300ms},
		"version 3 for all":        {inInstance(quick) + version3, in300ms},
		"IPv6":                     {ipv6(quick), in300ms},
		"version 2 has seconds":    {inInstance(quick), byDefault},
		"version 2 of an instance": {version3 + inInstance(quick+"version 2"), byDefault},
		"an excluded IPv6 address": {inInstance(quick + "virtual_ipaddress_excluded { fd77::1 }"), byDefault},
		"rounded up":               {inInstance("advert_int 1.5"), config.HostCheck{Interval: time.Second, Misses: 6}},
		"just below our default":   {ipv6("advert_int 0.26"), config.HostCheck{Interval: 25 * ms, Misses: 31}},
		"our default":              {ipv6("advert_int 0.4\ndown_timer_adverts 2"), byDefault},
		"quicker probes":           {ipv6("advert_int 0.05"), config.HostCheck{Interval: 18 * ms, Misses: 8}},
		"the quickest":             {ipv6("advert_int 0.01\ndown_timer_adverts 1"), config.HostCheck{Interval: 5 * ms, Misses: 3}},
		"a quick group":            {version3 + inGroup("", "advert_int 0.05", quick), in300ms},
		"one quick member":         {version3 + inGroup("", quick, ""), byDefault},
	} {
		for _, v := range load(t, imported(t, tt.src, nil)).VIPs {
			assert.Equal(t, tt.want, v.HostCheck, name)
		}
	}
}

// The defaults of a check must not replace keepalived's.
func TestTimingsOfChecks(t *testing.T) {
	for _, src := range []string{
		withScript("script /bin/a"), withScript(`script "</dev/tcp/localhost/80"`), withScript(`script "killall -0 a"`), withProcess("process a"),
	} {
		k := load(t, imported(t, src, nil)).Checks[0]
		assert.Equal(t, []any{time.Second, time.Second - timeoutMargin, 1, 1}, []any{k.Interval, k.Timeout, k.Rise, k.Fall}, src)
	}
}
