#!/bin/sh
# Divides faults among labs that run side by side, because chaos mostly waits. Each lab has a seed
# and a mode of its own, and writes its output to chaos-SEED.log.
#   sh integration/chaos/soak.sh BINARY SEED FAULTS [LIMIT]
# No fault of a lab begins after LIMIT, such as 17m. It needs bin/chaos.
# It exits with 1 if a lab has found a violation or has not run to its end.
set -eu

binary=$1 seed=$(($2 * 100)) faults=$3 limit=${4:-0}

# Each lab's share of the faults in percent, and its flags. The labs end at about the same time: a
# fault takes longer with outages, and with the cap.
labs='12 -nuisances dead-gateway,foreign-tag
11 -nuisances former-member,refusals -keep
10 -nuisances foreign-tag -world servers -keep
9 -nuisances former-member,foreign-tag -max-arp-rate 15
8 -nuisances former-member -max-arp-rate 15 -keep
10 -nuisances none -failover
10 -nuisances dead-gateway,former-member -failover
10 -nuisances none -failover -world servers
10 -nuisances refusals -failover -world servers
10 -nuisances foreign-tag -failover -world servers'

# More labs starve the observers and make Consul's servers lose their leader, which the judges report.
side_by_side=$((2 * $(nproc) + 1))

# All namespaces share the kernel's tables of neighbors, and an observer causes 200 entries in each.
needed=$(($(echo "$labs" | wc -l) * 256))
for family in ipv4 ipv6; do
	table=/proc/sys/net/$family/neigh/default/gc_thresh3
	if [ -r $table ] && [ "$(cat $table)" -lt $needed ]; then
		echo "the labs need more neighbors: sysctl -w net.$family.neigh.default.gc_thresh3=$needed" >&2
		exit 1
	fi
done

# await waits for the running labs, and prints all but the lines of single faults.
await() {
	for lab in $running; do
		wait "${lab%:*}" || failed=1
		echo "== chaos-${lab#*:}.log"
		grep -v '^[0-9:]*  \|^$' "chaos-${lab#*:}.log" || true
	done
	running=
}

echo "to follow the labs: tail -f chaos-$2??.log"
running='' failed=0 started=0
while read -r share flags; do
	seed=$((seed + 1)) started=$((started + 1))
	# shellcheck disable=SC2086 # the flags are several words
	bin/chaos -bin "$binary" -seed $seed -faults $(((faults * share + 99) / 100)) -for "$limit" $flags >chaos-$seed.log 2>&1 &
	running="$running $!:$seed"
	[ $((started % side_by_side)) != 0 ] || await
done <<END
$labs
END
await
[ $failed = 0 ] || echo 'chaos has failed in a lab' >&2
exit $failed
