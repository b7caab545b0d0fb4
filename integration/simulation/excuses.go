package simulation

import (
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// excuses is all that the judges allow beyond the bounds of package availability. A new row is a new limit of the product:
// it needs a scripted test, and a place in the manual that names its kind. Details that no operator can act on stand here.
// A row that 100,000 faults never need goes, unless such a test shows it.
//
// A condition asks the injected faults, the kernels, the segment and who holds a lock. Nothing that an agent says of
// itself is enough for an excuse.
var excuses = []*excuse{
	// Safety: two hosts answer.
	{
		name:   splitSegment,
		when:   "frames do not pass between two sides, or did not 2 s ago",
		covers: "those with an owner on each side", bound: untilDeadline, manual: "docs/reference/failures.md#network-partition",
	},
	{
		name:   hostCutOff,
		when:   "a host has had no carrier, or its frames were dropped, for longer than the tolerated pause, until 2 s ago at most",
		covers: "those of that host", bound: untilDeadline, manual: "docs/reference/failures.md#a-host-that-was-taken-for-dead-returns",
	},
	{
		name:   framesLost,
		when:   "the segment loses over a quarter of all frames, or over a tenth where pings are dropped, or did 2 s ago",
		covers: "all", bound: untilDeadline, manual: "docs/internals/rare-two-owners.md#lost-answers",
	},
	{
		name:   stallWithoutWitness,
		when:   "the switch passes no ARP, and there is no gateway",
		covers: "all", bound: untilDeadline, manual: "docs/internals/rare-two-owners.md#no-witness",
	},
	{
		name:   startedInStall,
		when:   "a process starts or gets a new interface while the switch stalls, so no witness has answered it",
		covers: "those of that host", bound: untilDeadline, manual: "docs/internals/rare-two-owners.md#no-witness",
	},
	{
		name:   takenWhileAway,
		when:   "a silent host's lock was stolen, and the host has not been back for 2 s",
		covers: "that address on that host", bound: untilDeadline, manual: "docs/reference/failures.md#a-host-that-was-taken-for-dead-returns",
	},
	{
		name:   stoodStill,
		when:   "a machine has just woken from a suspend, a pause or a stall",
		covers: "those of that host", bound: bound{lasts: afterStandstill}, manual: "docs/internals/rare-two-owners.md#a-suspended-machine-wakes",
	},
	{
		name:   lateRequest,
		when:   "a kernel carries out a request late; two more requests to it come on top of the bound",
		covers: "those of that host", bound: bound{lasts: undoTime}, manual: "docs/internals/rare-two-owners.md#a-late-kernel",
	},
	{
		name:   removedInShortPause,
		when:   "another program removes an address in a pause that is too short to notice",
		covers: "that address on that host", bound: bound{lasts: undoTime}, manual: "docs/internals/rare-two-owners.md#a-pause-with-an-unlock-and-a-removal",
	},
	{
		name:   boundByOther,
		when:   "another program has bound an address",
		covers: "that address on that host", bound: bound{lasts: time.Hour}, manual: "docs/reference/failures.md#another-machine-has-the-address",
	},
	{
		name:   besideStranger,
		when:   "a machine outside the cluster has an address",
		covers: "that address", bound: whileItLasts, manual: "docs/reference/failures.md#another-machine-has-the-address",
	},
	{
		name:   unknownMember,
		when:   "the switch drops probes, and a host binds whose keys, saved or from Consul, have never named the other owner",
		covers: "that address, with failover, or with keep and an erased record", bound: untilDeadline, manual: "docs/internals/rare-two-owners.md#members-that-do-not-know-each-other",
	},
	// Only a ping would find that stand-in. A proof for every member would send one, but it would delay some boots without Consul,
	// by half a second if a member is on another segment.
	{
		name:   unheardStandIn,
		when:   "a stand-in's process is dead, its ARP answers are dropped, and a host binds that has started or reloaded since it stood in",
		covers: "that address, with failover; dead_man comes on top of the bound", bound: bound{lasts: latestRemoval}, manual: "docs/internals/rare-two-owners.md#an-unheard-stand-in",
	},
	{
		name:   keepersApart,
		when:   "two owners have outlasted their excuse, and cannot hear each other",
		covers: "those with keep or failover", bound: bound{lasts: rivalsMeet}, manual: "docs/reference/failures.md#network-partition",
	},

	// Safety: steals, transfers and stops.
	// The address then moves although the reason has passed.
	{
		name:   lateWrite,
		when:   "Consul may commit a steal or a transfer long after it was decided",
		covers: "that address", bound: bound{lasts: feltBeyondTTL, plusTTL: true}, manual: needlessMoves,
	},
	{
		name:   muteVictim,
		when:   "a host answers neither for its own address nor for one whose lock it holds",
		covers: "those of that host", bound: whileItLasts, manual: "docs/internals/rare-two-owners.md#a-host-without-an-address-of-its-own",
	},
	{
		name:   hinderedStop,
		when:   "a process that stops was paused, or its kernel was slow",
		covers: "none", bound: whileItLasts, manual: "docs/internals/rare-two-owners.md#a-late-kernel",
	},

	// Availability: an address is down, or moves, during a fault.
	{
		name: "broken segment", during: []string{"loss", "one-way cut", "split", "ARP policed", "ARP dropped in a proof", "long outage and a split", "long outage of the line between two rooms"},
		when:   "the segment is split, or drops many frames or all ARP",
		covers: "those of the hosts concerned, and those on their way", bound: anyMoves, manual: noBounds,
	},
	{
		name: "erratic Consul", during: []string{"requests lost or late", "list filtered", "snapshot restored"},
		when:   "Consul loses requests, hides keys, or goes back to a snapshot",
		covers: "those of the hosts concerned, and those on their way", bound: anyMoves, manual: "docs/internals/rare-no-owner.md#no-owner",
	},
	{
		name: "failing kernel", during: []string{"slow kernel", "kernel held up", "frames refused"},
		when:   "a kernel is slow, carries out no requests, or refuses frames",
		covers: "those of that host, and those on their way", bound: anyMoves, manual: "docs/internals/rare-no-owner.md#no-owner",
	},
	{
		name: "foreign address", during: []string{"foreign address"},
		when:   "another program binds an address",
		covers: "its group", bound: anyMoves, manual: noBounds,
	},
	{
		name: "foreign lock", during: []string{"consul lock"},
		when:   "another program contends for a lock",
		covers: "its group", bound: anyMoves, manual: noBounds,
	},
	{
		name: "forged signals", during: []string{"forged signals"},
		when:   "another machine forges signals for an address",
		covers: "its group", bound: anyMoves, manual: noBounds,
	},

	// Availability: an address is down. Its bounds count from the end of the excuse.
	{
		name: "no Consul", down: situation.lacksConsul,
		when:   "no fit host has Consul or may stand in",
		covers: "those for which that is so", bound: whileItLasts, manual: noBounds,
	},
	{
		name: "refused frames", down: situation.waitsToSend,
		when:   "a host's kernel has refused a frame for an address",
		covers: "that address, if no other host can serve it", bound: bound{lasts: longestBackOff}, manual: noBounds,
	},
	{
		name: "hold-off", down: situation.waitsAfterRelease,
		when:   "an operator has asked a host to release an address",
		covers: "its group, if no other host can serve it", bound: bound{lasts: holdOff}, manual: "docs/reference/placement.md#pins-drains-and-releases",
	},
	{
		name: "hook before an exit", down: situation.waitsForHook,
		when:   "a host runs a hook for an address that it has lost by a fault, for which its process may exit",
		covers: "those that no other host can serve", bound: whileItLasts, manual: noBounds,
	},
	{
		name: "contested address", down: situation.leftAlone,
		when:   "another machine has claimed an address, and the lock is free",
		covers: "that address", bound: bound{lasts: contestedFor}, manual: noBounds,
	},
	// If the gateway has died with an owner and stays dead, later moves can wait for that owner too, for up to 30 s or
	// session_ttl. A gateway that died long ago can add session_ttl if there are more than nine members, or if they probe in
	// rotation.
	{
		name: "silent gateway", down: situation.lacksGateway,
		when:   "the gateway is silent",
		covers: "those that a silent host may have, or that need a bid", bound: whileItLasts, manual: noBounds,
	},
	{
		name: "last member", down: situation.lastMemberLacksWitness,
		when:   "the gateway is dead, and one member is left",
		covers: "those whose record was erased", bound: whileItLasts, manual: "docs/internals/rare-no-owner.md#no-owner",
	},
	{
		name: "unnoticed dead end", down: situation.deadEndUnnoticed,
		when:   "a host's link leads nowhere, and there are two hosts and no gateway",
		covers: "those whose lock it holds", bound: whileItLasts, manual: noBounds,
	},
	{
		name: "unnoticed failure", down: situation.failureUnnoticed,
		when:   "a service fails while the Consul agent that checks it is down",
		covers: "those of that host that require it", bound: whileItLasts, manual: noBounds,
	},
	{
		name: "no local check", down: situation.outsiderDistrusted,
		when:   "the owner has Consul and its service fails, and all fit hosts lack Consul",
		covers: "those whose services only Consul checks", bound: whileItLasts, manual: noBounds,
	},

	// Availability: the host check is slow, or does not declare the host dead.
	// Only Consul notices the dead host then. A change of the ranking at that moment has the same effect.
	{
		name: overlappingFaults, slow: situation.amongFaults,
		when:   "another fault is felt when a host falls silent",
		covers: "those of a silent host", bound: noVerdict, manual: lateTakeovers,
	},
	{
		name: "answering switch", slow: situation.switchAnswers,
		when:   "there is no gateway, the switch answers for hosts, and the host check takes a second or more",
		covers: "those of a silent host", bound: noVerdict, manual: lateTakeovers,
	},

	// Availability: an address moves without a fault of its own.
	{
		name: "warning", transfer: situation.leavesWarning,
		when:   "the owner's service has a warning, which its own load may cause",
		covers: "those whose service Consul checks, until they must be at rest", bound: anyTransfers, manual: warningRules,
	},
	// Only the next two rows excuse an address that does not come to rest.
	{
		name:   hostsTakeTurns,
		when:   "no host that may take the address can attach it",
		covers: "those with bind = false", bound: whileItLasts, manual: "docs/reference/hooks.md#when-the-hook-fails",
	},
	{
		name: backToTheLoad, transfer: situation.preemptedIntoLoad,
		when:   "the successor is preferred and cannot bear the load, but its service does not flap",
		covers: "those with preempt", bound: anyTransfers, manual: warningRules,
	},
	{
		name: "preemption", transfer: situation.preempted,
		when:   "the successor's priority is as good as the owner's, or better",
		covers: "those with preempt", bound: oneTransfer, manual: "docs/reference/placement.md#priorities",
	},
	{
		name: "gathering", transfer: situation.gathers,
		when:   "the successor holds another lock of the group",
		covers: "that group", bound: oneTransfer, manual: "docs/guides/groups.md#how-a-group-fails-over",
	},
	{
		name: "bystander", leaves: situation.bystander,
		when:   "a host has just lost another address by a fault, for which its process may exit",
		covers: "those of that host", bound: oneHandover, manual: "docs/reference/configuration.md#conflicts",
	},
	{
		name: "following the group", leaves: situation.followsGroup,
		when:   "an owner has no Consul, and another host has its group's first address with failover",
		covers: "the rest of that group, with failover", bound: oneHandover, manual: "docs/guides/outages.md#during-an-outage",
	},
	{
		name: "giving way", leaves: situation.givesWay,
		when:   "an owner has lacked Consul for 15 s, and another host has Consul",
		covers: "those of that host with keep or failover", bound: oneHandover, manual: "docs/guides/outages.md#during-an-outage",
	},
	// Consul confirms that host's lock, so the stand-in gives the address back.
	{
		name: "back to the holder", leaves: situation.returnsToHolder,
		when:   "a host that was taken for dead returns with its lock",
		covers: "those of that host with failover", bound: oneHandover, manual: needlessMoves,
	},
	{
		name: "end of a back-off", leaves: situation.backOffEnds,
		when:   "an owner should not have an address, and a host's back-off from it may have ended",
		covers: "its group", bound: oneHandover, manual: noBounds,
	},
	{
		name: "unfit stopgap", leaves: situation.wasStopgap,
		when:   "an unfit host has served while no fit one could",
		covers: "those of that host", bound: bound{moves: 1}, manual: "docs/reference/placement.md#checks",
	},
	// With two hosts, the owner hands over if its only witness does not answer for 12 s. Without a gateway, a dead owner that
	// returns within seconds gets its address back, because its successor has heard nobody meanwhile and still counts as unfit.
	{
		name: "heard nobody", leaves: situation.heardNobody,
		when:   "a host that works has just been without a witness for 2 s",
		covers: "those of that host", bound: bound{moves: 1}, manual: needlessMoves,
	},
	// The check expired during the outage, and the agent has taken an address again since. That address moves as after a removed
	// session. With keep or failover, this happens only if the report is many seconds late.
	{
		name:   expiredCheck,
		when:   "Consul learns just after an outage that a holder's check has expired",
		covers: "those of that host without keep", bound: bound{adds: availability.LockLost, moves: 1}, manual: needlessMoves,
	},

	// Availability: an address is not where it belongs after the last fault.
	{
		name:   settlesLate,
		when:   "a host backs off from an address, or all do",
		covers: "its group, and those with preempt", bound: bound{lasts: longestBackOff}, manual: noBounds,
	},
	{
		name:   groupNotPreempted,
		when:   "attempts at an address that no host can bind keep restarting preempt_delay",
		covers: "groups with preempt", bound: whileItLasts, manual: needlessMoves,
	},

	// Hooks: those of two processes do not come in pairs.
	{
		name:   hooksOfKilled,
		when:   "a process was killed, or its host has lost its power",
		covers: "those of that host, until their next hook", bound: whileItLasts, manual: hookEvents,
	},
	{
		name:   hooksUnrecorded,
		when:   "a process that ended was paused or ran out of time, or its saved state is damaged",
		covers: "those of that host, until their next hook", bound: whileItLasts, manual: hookEvents,
	},
	{
		name:   hookRemovedUnseen,
		when:   "a restart removes a hook, and the old process has not read the new files",
		covers: "those of that hook, until their next one", bound: whileItLasts, manual: hookEvents,
	},
	// A new process that could not adopt an address unbinds it at once if it is stopped or restarted in turn. It cannot run the
	// hooks of a pool's address before it has read the services.
	{
		name:   hooksOfPool,
		when:   "a process has ended without a hook for a pool's address, and may not have known the services",
		covers: "that address on that host, until its next hook", bound: whileItLasts, manual: hookEvents,
	},

	// History.
	{
		name: "history: quick boot", entry: falsehood.booted,
		when:   "the cause is dead-process for a host that lost its power, and may have booted",
		covers: "those of that host", bound: whileItLasts, manual: gapsInHistory,
	},
	{
		name: "history: free lock", entry: falsehood.countsFromLapse,
		when:   "DOWN is too short, because it counts from the end of a dead host's session",
		covers: "those that nobody took over", bound: whileItLasts, manual: "docs/reference/commands.md#history",
	},
	{
		name: "history: ranking first", entry: falsehood.ranked,
		when:   "the cause is ranking, which may move an address during any fault",
		covers: "those with preempt or a group", bound: whileItLasts, manual: "docs/reference/commands.md#history",
	},
	{
		name: "history: answering switch", entry: falsehood.hiddenBySwitch,
		when:   "DOWN is too short, and the switch answers in the owner's place",
		covers: "all", bound: whileItLasts, manual: "docs/reference/commands.md#history",
	},
	{
		name: "history: lost entry", entry: falsehood.namesOnlyHolder,
		when:   "the event names a host that got the lock, and says that its takeover is not recorded",
		covers: "those of that event", bound: whileItLasts, manual: gapsInHistory,
	},
	{
		name: "history: unknown cause", entry: falsehood.cannotKnowCause,
		when:   "the cause is unknown, and Consul refuses requests or a host has lacked it within 40 s",
		covers: "those of that event", bound: whileItLasts, manual: gapsInHistory,
	},
	{
		name: "history: last witness", entry: falsehood.lostLastWitness,
		when:   "the cause is lost-link for an owner whose only witness, the other host, has crashed",
		covers: "those of that owner", bound: whileItLasts, manual: needlessMoves,
	},
	{
		name: "history: remote member", entry: falsehood.judgedFromAfar,
		when:   "the cause is dead-host, and the new owner is on another segment, where every host is silent",
		covers: "those of that event", bound: whileItLasts, manual: gapsInHistory,
	},
	// The next owner counts from when Consul tells it that the lock is free.
	{
		name: "history: late watch", entry: falsehood.learnedLate,
		when:   "DOWN is too short by no more than two delays of the watch and 100 ms",
		covers: "those of that event", bound: whileItLasts, manual: gapsInHistory,
	},
}

// These known limits have no row of their own, and no remedy. Those with a remedy are among the manual's rare cases.
// Compare a new violation with both first.
//
// Late takeovers, beyond the circumstances in availability.Settings:
//   - If the switch answers IPv4 probes, its answer counts as the owner's. A proof then takes one round trip longer if the
//     successor's port is busy, and a takeover needs two proofs if the lock's record was erased.
//   - A host check can take one more interval if the gateway left its last ARP request unanswered. The next request is a
//     broadcast, whose answer does not count.
//   - With failover, a dead host is replaced up to 0.6 s later if it had lost its lock before, and still served. The lock's holder
//     asks such a host only slowly.
//   - With failover, the address is unbound for 0.6 s if the services of all hosts fail together during an outage.
//
// Needless moves:
//   - With failover, an owner loses Consul, and several of its signals get lost just before another member gets the lock. That
//     member takes over at once, as with keep.
//   - With failover, a lock is forwarded back to a host that has just signalled "stopped", and Consul tells that host late. A
//     standby may then free the lock, and the host's agent exits as after a removed lock.
//   - With failover, a partition heals during an election, before Consul has noticed the partition. The address may go to the
//     side that had no Consul.
//   - With failover, the address visits an unfit host for up to 2 s if that host held the lock while a standby without Consul
//     served, and the standby's Consul agent has just returned.
//   - An address moves once more after an outage or a partition if Consul has committed a write late, a host has returned with
//     its lock, or the owner was restarted during the outage.
//   - A conflict names the MAC of a member if a virtual machine resumes after a long pause, in which its address moved twice.
//   - In a migration, keepalived's master loses its cable but still reaches Consul. An agent then binds before keepalived's backup
//     does, gives way, and may exit with code 5.
//
// The history:
//   - An agent writes its entries 250 ms after a move, or when Consul answers again. If it exits earlier, the cause may read
//     dead-host or dead-process instead of lost-link or outage.
//   - If a restored snapshot sets Consul's index back, the clocks order the moves around it.
//   - With failover, a deleted key can read outage if another member returns the lock before the owner has seen the deletion.
//   - If an owner dies while no other agent runs, nobody sees when its lock becomes free. The history has the time at which the
//     next agent starts, and no row if that agent takes the address.
//   - If an agent dies, and its host boots before anybody has the address again, the cause is dead-host. Without a data_dir, or in
//     a container that sees its machine's boot ID, a boot counts as dead-process.
//   - DOWN is unknown if the previous owner has served on without its lock, and then given way.

// The bounds that several rows have.
var (
	whileItLasts = bound{}
	// untilDeadline is the old owner's hold deadline, the end of the address's lifetime, and the next announcement.
	untilDeadline = bound{lasts: latestRemoval + sec, plusTTL: true}
	anyMoves      = bound{adds: availability.Handover, endless: true}
	oneHandover   = bound{adds: availability.Handover, moves: 1}
	oneTransfer   = bound{adds: availability.TakeBack, moves: 1}
	anyTransfers  = bound{adds: availability.TakeBack, moves: 1, endless: true}
	noVerdict     = bound{}
)

// The places in the manual that several rows have.
const (
	noBounds      = "docs/internals/bounds.md#when-the-bounds-do-not-apply"
	lateTakeovers = "docs/internals/rare-no-owner.md#late-takeovers"
	needlessMoves = "docs/internals/rare-moves.md#needless-moves"
	warningRules  = "docs/reference/placement.md#warnings"
	hookEvents    = "docs/reference/hooks.md#events"
	gapsInHistory = "docs/internals/rare-moves.md#gaps-in-the-history"
)

// The rows that a fault or a check names.
const (
	splitSegment        = "layer 2 split"
	hostCutOff          = "host cut off"
	framesLost          = "frames lost"
	stallWithoutWitness = "stall without a witness"
	startedInStall      = "started in a stall"
	takenWhileAway      = "taken from while away"
	stoodStill          = "machine stood still"
	lateRequest         = "late request"
	removedInShortPause = "removed in a short pause"
	boundByOther        = "bound by another program"
	besideStranger      = "beside a stranger"
	unknownMember       = "unknown member"
	unheardStandIn      = "unheard stand-in"
	keepersApart        = "keepers apart"
	lateWrite           = "late write"
	muteVictim          = "mute victim"
	hinderedStop        = "hindered stop"
	overlappingFaults   = "overlapping faults"
	hostsTakeTurns      = "turns"
	backToTheLoad       = "back to the load"
	expiredCheck        = "expired check"
	settlesLate         = "settling after a back-off"
	groupNotPreempted   = "group not preempted"
	hooksOfKilled       = "hooks: killed process"
	hooksUnrecorded     = "hooks: unrecorded restart"
	hookRemovedUnseen   = "hooks: removed unseen"
	hooksOfPool         = "hooks: unknown services"
)
