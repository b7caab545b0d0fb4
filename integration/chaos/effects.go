package main

import (
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// scope is the set of addresses that a fault may take down or move.
type scope int

const (
	noAddress    scope = iota
	ofHost             // those that its host serves
	checked            // those of them that require the check
	itsAddress         // its address and the rest of the group
	everyAddress       // all
)

// effect is what docs/reference/failures.md allows a kind of fault to do, if nothing else happens.
type effect struct {
	cause availability.Cause
	scope scope
	// exits: the host's process may lose a lock or its session, and exit.
	exits bool
	// disables: the host cannot take an address while the fault lasts.
	disables bool
	// blocks: while the fault lasts, its addresses need not be served, and may move.
	blocks bool
}

// effects has every kind. The faults of Consul's servers excuse nothing by themselves: the judge
// measures for how long each host is without Consul.
var effects = map[Kind]effect{
	Stop:      {cause: availability.Handover, scope: ofHost, disables: true},
	Interrupt: {cause: availability.DeadProcess, scope: ofHost, disables: true},
	Drain:     {cause: availability.Handover, scope: ofHost, disables: true},
	Pin:       {cause: availability.Handover, scope: itsAddress},
	Release:   {cause: availability.Handover, scope: itsAddress},
	Reload:    {cause: availability.Handover, scope: itsAddress},

	ServiceDown:   {cause: availability.FailedCheck, scope: checked},
	ServiceLeaves: {cause: availability.FailedCheck, scope: itsAddress},

	AddressDeleted:   {cause: availability.LockLost, scope: itsAddress},
	KeyDeleted:       {cause: availability.LockLost, scope: itsAddress, exits: true},
	KeyOverwritten:   {cause: availability.LockLost, scope: itsAddress, exits: true},
	ForeignClaim:     {cause: availability.LockLost, scope: itsAddress, exits: true},
	SessionDestroyed: {cause: availability.LockLost, scope: ofHost, exits: true},

	Crash:     {cause: availability.DeadProcess, scope: ofHost, disables: true},
	Freeze:    {cause: availability.DeadProcess, scope: ofHost, exits: true, disables: true},
	HostDeath: {cause: availability.DeadHost, scope: ofHost, disables: true},
	HostStall: {cause: availability.DeadHost, scope: ofHost, disables: true},
	Carrier:   {cause: availability.DeadLink, scope: ofHost, disables: true},
	LinkDown:  {cause: availability.DeadLink, scope: ofHost, disables: true},

	CutOff:       {cause: availability.NoConsul, scope: ofHost, exits: true, disables: true},
	LongCutOff:   {cause: availability.NoConsul, scope: ofHost, exits: true, disables: true},
	AgentRestart: {cause: availability.NoConsul, scope: ofHost, exits: true, disables: true},
	AgentFreeze:  {cause: availability.NoConsul, scope: ofHost, exits: true, disables: true},

	SwitchStall: {cause: availability.Return, scope: everyAddress},

	ForeignHost:   {cause: availability.LockLost, scope: itsAddress, exits: true, blocks: true},
	ConsulLock:    {cause: availability.LockLost, scope: itsAddress, exits: true, blocks: true},
	LittleCPU:     {cause: availability.DeadProcess, scope: ofHost, exits: true, disables: true, blocks: true},
	NoDescriptors: {cause: availability.DeadProcess, scope: ofHost, exits: true, disables: true, blocks: true},

	FrameLoss:     {cause: availability.Harmless, scope: everyAddress},
	Priority:      {cause: availability.Harmless},
	LeaderCrash:   {cause: availability.Harmless},
	LeaderDeath:   {cause: availability.Harmless},
	ConsulRestart: {cause: availability.Harmless},
	ServersDown:   {cause: availability.Harmless},
	QuorumLost:    {cause: availability.Harmless},
	AgentsDown:    {cause: availability.Harmless},
}

const (
	// hostCheck is the default interval x misses.
	hostCheck = 800 * time.Millisecond
	// consulLate is how long Consul may take to answer. A host that waits longer counts as without it.
	consulLate = 500 * time.Millisecond
	// repeats is the time to repeat a request that was refused twice: pauses of 200 and 400 ms.
	repeats = 600 * time.Millisecond
	// longestBackoff is for how long the agents leave a contested address alone at most.
	longestBackoff = time.Minute
)

// settingsOf returns the settings of an address in a run, as far as they never change.
func (o options) settingsOf(i int) availability.Settings {
	s := availability.Settings{
		SessionTTL: sessionTTL, CheckTTL: checkTTL, DeadMan: deadMan(i), HostCheck: hostCheck, Pause: hostCheck,
		Check: availability.CheckTime(checkFall, checkInterval, checkTimeout), Hook: hookTimeout,
		Members: hosts, MaxARPRate: o.maxARPRate, Consul: consulLate,
	}
	if o.has(refusals) {
		s.Consul += repeats
	}
	return s
}

// backoff is for how long the agents leave an address alone after they have met a stranger so many
// times: not at all after the first time, then for a second, doubling.
func backoff(meetings int) time.Duration {
	if meetings <= 1 {
		return 0
	}
	return min(time.Second<<min(meetings-2, 16), longestBackoff)
}

// meetingsAfter returns how often the agents have met a stranger at most, if it had the address
// once more for some time. They try again after each backoff.
func meetingsAfter(meetings int, lasts time.Duration) int {
	for meetings++; backoff(meetings) < lasts; meetings++ {
		lasts -= backoff(meetings)
	}
	return meetings
}
