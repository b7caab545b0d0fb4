package config

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPool(t *testing.T) {
	cfg, err := LoadText("c.hcl", []byte(`
check "uplink" { tcp = "127.0.0.1:1" }
check "unused" { service = "unused" }
hook "log" {
  on      = ["acquired"]
  command = ["true"]
  vips    = ["fd77::1:2"]
}
pool "public" {
  addresses = ["fd77::/64", " 10.77.0.100 - 10.77.0.150", "10.77.0.99"]
  services  = ["traefik", "web-*"]
  priority  = 10
  dead_man  = "5s"
  on_outage = "keep"
  require   = ["uplink"]
  announce { interval = "5s" }
}`))
	require.NoError(t, err)
	require.Len(t, cfg.Warnings, 1)
	assert.Contains(t, cfg.Warnings[0].Detail, `require = ["unused"]`)
	assert.Empty(t, cfg.VIPs)
	assert.Equal(t, 3*time.Second, cfg.Consul.CheckTTL, "it follows the pool's dead_man")
	assert.Equal(t, []string{"traefik", "web-*"}, cfg.ReadServices())
	assert.Len(t, cfg.Required(), 1)

	pool := &cfg.Pools[0]
	assert.Equal(t, VIP{
		Priority: 10, OnConflict: ConflictContend, OnLoss: LossContend, WhenNoneFit: NoneFitRelease, Takeover: TakeoverProbe, OnOutage: OutageKeep,
		DeadMan: 5 * time.Second, Require: []string{"uplink"}, Announce: Announce{5 * time.Second, 500 * time.Millisecond}, HostCheck: cfg.HostCheck,
	}, pool.Template)
	for addr, want := range map[string]bool{
		"10.77.0.98": false, "10.77.0.99": true, "10.77.0.100": true, "10.77.0.150": true, "10.77.0.151": false,
		"fd77::1": true, "fd77::ffff:ffff:ffff:ffff": true, "fd77:0:0:1::": false, "::ffff:10.77.0.100": false,
	} {
		assert.Equal(t, want, cfg.PoolOf(netip.MustParseAddr(addr)) == pool, addr)
	}
	for service, want := range map[string]bool{"traefik": true, "traefik2": false, "web-": true, "web-shop": true, "web": false} {
		assert.Equal(t, want, pool.Allows(service), service)
	}
}

func TestPoolInJSONAndInTheEnvironment(t *testing.T) {
	want, err := LoadText("c.hcl", []byte("pool \"default\" {\naddresses = [\"10.0.0.8/29\", \"fd77::1\"]\npriority = 7\nannounce { interval = \"5s\" }\n}"))
	require.NoError(t, err)
	got, err := LoadText("c.json", []byte(`{"pool": {"default": {"addresses": ["10.0.0.8/29", "fd77::1"], "priority": 7, "announce": {"interval": "5s"}}}}`))
	require.NoError(t, err)
	assert.Equal(t, want, got)
	got, err = Load([]string{PoolVariable + "=10.0.0.8/29, fd77::1,", "CONSUL_VIP_VIP_PRIORITY=7", "CONSUL_VIP_VIP_ANNOUNCE_INTERVAL=5s"})
	require.NoError(t, err)
	assert.Equal(t, want, got)

	_, err = Load([]string{PoolVariable + "=10.0.0.8-9"})
	assert.ErrorContains(t, err, PoolVariable)
}

func TestBadPools(t *testing.T) {
	with := func(addresses string, lines ...string) string {
		return "pool \"p\" {\naddresses = [" + addresses + "]\n" + strings.Join(lines, "\n") + "\n}\n"
	}
	const one = `"10.0.0.1"`
	for text, want := range map[string]string{
		`pool "p" {}`:                               "A pool requires addresses",
		with(``):                                    "The list is empty",
		with(`"10.0.0.1-9"`):                        "is not a range of addresses",
		with(`"fe80::1%eth0"`):                      "is not a range of addresses",
		with(`"10.0.0.9-10.0.0.1"`):                 `Did you mean "10.0.0.1-10.0.0.9"?`,
		with(`"10.0.0.1-fd77::1"`):                  "mixes IPv4 and IPv6",
		with(`"10.0.0.100/24"`):                     `or "10.0.0.0/24" for the whole block`,
		with(`"0.0.0.0/0"`):                         "reserved range",
		with(`"224.0.0.0/24"`):                      "multicast",
		with(`"10.0.0.0/24", "10.0.0.7"`):           "10.0.0.0-10.0.0.255 and 10.0.0.7 overlap",
		with(one) + with(`"10.0.0.2"`):              `A pool named "p" is already defined`,
		with(one, `services = []`):                  "no service could ask",
		with(one, `services = ["*-web"]`):           "* only at the end",
		with(one, `require = ["web"]`):              `There is no check "web"`,
		with(one, `priorty = 1`):                    `Did you mean "priority"?`,
		with(one, `vip "10.0.0.1" {}`):              "Unsupported block type",
		with(one, "bind=false\non_outage=\"keep\""): "The pool p cannot have on_outage",

		with(`"10.0.0.0/24"`) + `pool "q" { addresses = ["10.0.0.255-10.0.1.9"] }`: `10.0.0.255 is already in the pool "p" at c.hcl:1`,
	} {
		_, err := LoadText("c.hcl", []byte(text))
		assert.ErrorContains(t, err, want, text)
	}
}

func FuzzRanges(f *testing.F) {
	for _, seed := range []string{"10.0.0.1", "10.0.0.1-10.0.0.9,10.0.0.10", "fd77::/64,10.0.0.0/24", "::/0", "10.0.0.9-10.0.0.1", "::ffff:1.2.3.4-1.2.3.5", "fe80::1%a-b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, list string) {
		ranges, complaint := addressRanges(strings.Split(list, ","))
		require.NotEqual(t, complaint == "", len(ranges) == 0)
		pool := Pool{Addresses: ranges}
		for i, r := range ranges {
			require.Equal(t, r.First.BitLen(), r.Last.BitLen())
			require.True(t, pool.contains(r.First) && pool.contains(r.Last), "%s", r)
			if next := r.Last.Next(); i+1 == len(ranges) || ranges[i+1].First != next {
				require.False(t, pool.contains(next), "%s", next)
			}
			again, complaint := addressRange(r.String())
			require.Empty(t, complaint)
			require.Equal(t, r, again)
		}
	})
}
