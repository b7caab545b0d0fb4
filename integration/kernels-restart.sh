#!/bin/sh
# Runs inside the emulated machine of kernels.sh. An agent is restarted, and then killed. Each next
# process must adopt its addresses. The times are long, because the machine is slow.
set -eu
cd /tmp

# await COMMAND...: repeats a command until it succeeds, for two minutes at most.
await() {
	for _ in $(seq 120); do
		if "$@" >/dev/null 2>&1; then return; fi
		sleep 1
	done
	echo "expected: $*"
	tail -n 30 ./*.log
	exit 1
}

# twice TEXT: the agent has logged a text for both addresses.
twice() { [ "$(grep -c "$1" agent.log)" -ge 2 ]; }

start() {
	: >agent.log
	RESTART_KILL_SIGNAL=SIGINT consul-vip agent -config=vip.hcl 2>>agent.log &
	agent=$!
}

ip link add eth0 type dummy
ip link set eth0 arp on up
ip address add 10.77.0.11/24 dev eth0
ip address add fd77::11/64 dev eth0
consul agent -dev -node=h1 -hcl='disable_update_check = true' >consul.log 2>&1 &
await grep 'member joined, marking health alive' consul.log

cat >vip.hcl <<'EOF'
consul {
  session_ttl = "2m"
  check_ttl   = "50s"
}
vip "10.77.0.100" { dead_man = "1m" }
vip "fd77::100" { dead_man = "1m" }
EOF
start
await twice 'state changed.*state=active'
for signal in INT KILL; do
	kill -$signal $agent
	wait $agent 2>/dev/null || true
	start
	await twice 'address adopted'
	echo "after SIG$signal, both addresses were adopted"
done
