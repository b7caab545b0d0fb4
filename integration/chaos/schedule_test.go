package main

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
)

func TestScheduleDependsOnSeedOnly(t *testing.T) {
	require.Equal(t, Schedule(kindsOf(lab.Clients, false), 7, 200), Schedule(kindsOf(lab.Clients, false), 7, 200))
	require.NotEqual(t, Schedule(kindsOf(lab.Clients, false), 7, 200), Schedule(kindsOf(lab.Clients, false), 8, 200))
	// A shorter run is the beginning of a longer one, except for its last group.
	short, long := Schedule(kindsOf(lab.Clients, false), 7, 50), Schedule(kindsOf(lab.Clients, false), 7, 200)
	require.Equal(t, short[:len(short)-1], long[:len(short)-1])
}

func TestSchedule(t *testing.T) {
	for _, world := range lab.Worlds {
		t.Run(string(world), func(t *testing.T) { testSchedule(t, world) })
	}
}

func testSchedule(t *testing.T, world lab.World) {
	for seed := range uint64(50) {
		number, pairs := 0, 0
		seen := make(map[Kind]int)
		for _, g := range Schedule(kindsOf(world, false), seed, 200) {
			require.GreaterOrEqual(t, g.Pause, 200*time.Millisecond)
			require.LessOrEqual(t, g.Pause, 5*time.Second)
			require.LessOrEqual(t, len(g.Faults), 2)
			if len(g.Faults) == 2 {
				pairs++
				require.True(t, compatible(g.Faults[0], g.Faults[1]), "%v", g.Faults)
				require.LessOrEqual(t, g.Faults[1].After, 3*time.Second)
			}
			for _, f := range g.Faults {
				number++
				require.Equal(t, number, f.Number)
				seen[f.Kind]++
				traits := kinds[f.Kind]
				require.GreaterOrEqual(t, f.Lasts, traits.shortest)
				require.LessOrEqual(t, f.Lasts, traits.longest)
				require.Less(t, f.Host, hosts)
				require.Less(t, f.VIP, vips)
				require.True(t, f.Kind != ServiceLeaves || asked(f.VIP), "no service asks for the address of %s", f)
				require.LessOrEqual(t, f.Restart, 2*time.Second)
				require.True(t, g.Settle || !traits.consul, "Consul has time to recover")
			}
		}
		require.Equal(t, 200, number)
		require.Greater(t, pairs, 20)
		for _, k := range kindsOf(world, false) {
			require.InDelta(t, 200/len(kindsOf(world, false)), seen[k], 1, "every kind comes about equally often: %s", k)
		}
	}
}

func TestScheduleWithFailovers(t *testing.T) {
	o := options{world: lab.ServersOnHosts, keep: true, failover: true, seed: 1, faults: 200}
	var number, inOutage, leaders int
	for _, g := range o.schedule() {
		for i, f := range g.Faults {
			number++
			require.Equal(t, number, f.Number)
			if i > 0 && kinds[g.Faults[0].Kind].outage() && f.Owner {
				inOutage++
			}
			if f.Leader {
				leaders++
			}
		}
	}
	require.Equal(t, o.faults, number)
	require.Greater(t, inOutage, 10)
	require.Positive(t, leaders)
}

func TestScheduleWithRestarts(t *testing.T) {
	o := options{world: lab.Clients, keep: true, seed: 1, faults: 2000}
	seen := map[string]int{}
	for _, g := range o.schedule() {
		first, last := g.Faults[0], g.Faults[len(g.Faults)-1]
		if kinds[first.Kind].outage() {
			seen[string(last.State)]++
		}
		switch {
		case !last.prompt():
		case g.promptAlone():
			seen["alone"]++
		case kinds[first.Kind].outage():
			seen["in an outage"]++
		case slices.Contains(handovers, first.Kind) && last.VIP == first.VIP && last.After < 20*time.Millisecond:
			seen["in a handover"]++
		}
	}
	for _, when := range []string{"alone", "in an outage", "in a handover"} {
		require.Greater(t, seen[when], 3, "prompt restarts %s", when)
	}
	for _, how := range spoilages {
		require.Positive(t, seen[string(how)], "%s states in an outage", how)
	}
}

// TestKindsOf has a fault of the addresses' link alone only where Consul has another.
func TestKindsOf(t *testing.T) {
	require.Contains(t, kindsOf(lab.Clients, false), LinkDown)
	require.NotContains(t, kindsOf(lab.ServersOnHosts, false), LinkDown)
	require.NotContains(t, kindsOf(lab.Clients, false), ServersDown)
	require.Contains(t, kindsOf(lab.Clients, true), ServersDown)
	require.Subset(t, kindsOf(lab.Clients, false), kindsOf(lab.ServersOnHosts, false))
}

func TestCompatible(t *testing.T) {
	lock := Fault{Kind: ConsulLock, VIP: 1}
	for _, test := range []struct {
		a, b Fault
		want bool
	}{
		{Fault{Kind: Freeze}, Fault{Kind: Freeze}, true},
		{Fault{Kind: HostDeath}, Fault{Kind: ConsulRestart}, true},
		{lock, Fault{Kind: Stop, VIP: 2}, true},
		{lock, Fault{Kind: KeyDeleted, VIP: 1}, false},
		{lock, Fault{Kind: LeaderCrash, VIP: 2}, false},
		{lock, Fault{Kind: ConsulLock, VIP: 2}, false},
		{Fault{Kind: ForeignHost, VIP: 1}, Fault{Kind: ForeignHost, VIP: 2}, false},
		{Fault{Kind: ForeignHost, VIP: 1}, Fault{Kind: ForeignClaim, VIP: 1}, true},
	} {
		require.Equal(t, test.want, compatible(test.a, test.b), "%s and %s", test.a, test.b)
		require.Equal(t, test.want, compatible(test.b, test.a), "%s and %s", test.b, test.a)
	}
}
