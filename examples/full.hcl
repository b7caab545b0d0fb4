# Every key with its default. Leave out the keys that you do not change, and the
# blocks that you do not need: minimal.hcl has all that is required. null is the
# same as leaving out the key.
#
# A duration is text with a unit: "30s", "1m30s", "500ms". In any value,
# env("NAME") is an environment variable, and env("NAME", "default") is one that
# may be missing or empty.
#
# You can split the configuration into several files of a directory. Top-level
# keys, the consul block and the host_check block belong in one of them, vip blocks
# in any.

# trace, debug, info, warn or error.
log_level = "info"

# true: one JSON object per line instead of text, for a log collector.
log_json = false

# This host's name among the members. Unset: the node name of the local Consul
# agent. Change it only if two members share one Consul agent.
node_name = null

# The unix socket for "consul-vip status -local", which also works while Consul is down:
# an absolute path of at most 107 bytes. Only the agent's user and root can connect.
# The agent creates its directory. "" turns it off. Each agent on a host needs its own.
socket = "/run/consul-vip/agent.sock"

# Where the agent saves what it needs to start while Consul is down, if an address has
# on_outage = "keep" or "failover". The default is $STATE_DIRECTORY, which the systemd unit
# sets. The agent creates the directory. Each agent on a host needs its own.
data_dir = null

# The most ARP frames a second that this host's switch port may send, and as many of
# neighbor discovery: 15 to 10000, or 0 for no limit. Set the limit of the switch's ARP
# inspection here, on all members. Takeovers then take seconds.
max_arp_rate = 0

consul {
  # The agent on this host: host:port, or an http, https or unix URL. Unset:
  # CONSUL_HTTP_ADDR, else 127.0.0.1:8500. TLS and other settings come from the
  # usual environment (CONSUL_CACERT, CONSUL_HTTP_SSL ...). Always use the local
  # agent: its own failure is one of the things that move an address.
  address = null

  # A file with the ACL token; "consul-vip policy" prints the rules that the token
  # needs. The agent reads the file for every request, so a new token needs no
  # restart. Unset: CONSUL_HTTP_TOKEN_FILE, else CONSUL_HTTP_TOKEN. Do not write the
  # token itself into this file.
  token_file = null

  # Where the locks are in Consul's KV store: PREFIX/ADDRESS/.lock. All hosts of a
  # cluster need the same prefix. For a second, separate set of hosts change it, and
  # the ACL policy too.
  prefix = "consul-vip"

  # The service that every agent registers with its Consul agent.
  service = "consul-vip"

  # How long an agent keeps its addresses without an answer from Consul, 10s to
  # 24h. With 30s, an ordinary crash of Consul's leader moves nothing: with
  # Consul's default raft_multiplier an election takes about 12s. Below 20s, set
  # raft_multiplier = 1 on the servers. A higher value rides out longer outages of
  # Consul. But then a host that alone is cut off from Consul also serves for
  # longer, while no other host can take over.
  session_ttl = "30s"

  # How soon Consul notices a killed or frozen agent, 2s to 1m. The agent
  # refreshes its check twice a second, which costs Consul's servers nothing. The
  # Consul agent of this host may be restarted within check_ttl - 1.5s without any
  # effect on the addresses: with 5s, if it answers again after 3.5s. "0s" turns the
  # check off; then only session_ttl notices. The default follows a dead_man below 7s:
  # it is 2s less than the shortest one, but at least 3s.
  check_ttl = "5s"
}

# An HTTP listener, with metrics for Prometheus at /metrics, the agent's health at /healthz
# and /readyz, its status as JSON at /v1/status, and a status page at /. Without an http
# block the agent opens no port. Several blocks are allowed. An address is an IP
# address and a port, ":9555" for all addresses of this host, or a unix socket such as
# "unix:///run/consul-vip/http.sock". Nobody can change anything there, but anybody who can
# reach the address can read it.
http {
  address = "127.0.0.1:9555"
}

# The hosts next in line for an address ping the owner's host every interval, 5ms
# to 1s, and confirm a silence by ARP. After misses unanswered requests in a row, 3 to
# 100, while the gateway or another host answers, the address moves without waiting
# for Consul. Unset, misses is 0.8 s divided by interval, but 8 to 100. A host that is
# paused for longer, such as a virtual machine during a snapshot, loses its addresses.
# misses = 0 turns the check off. docs/reference/network.md says what it costs your network.
host_check {
  interval = "25ms"
  misses   = null

  # Up to 8 stations that are always there, such as a switch. One in the subnet of an
  # address shows that this host is heard, as the gateway does.
  witnesses = []
}

# A check of a service on this host. An address that requires it goes to the hosts
# where it is fit. One check may be required by several addresses, and runs once.
check "traefik" {
  # What to check, one of:
  #   http       a URL to get; a status of 2xx is fit; redirects are not followed
  #   tcp        a host and a port to connect to
  #   command    a program and its arguments, without a shell; exit code 0 is fit; the
  #              agent's log and doctor show the output of a failure; it is killed with
  #              its children at the timeout
  #   service    the health of a service that is registered with this host's Consul
  #              agent, as all its checks there say; rise and fall are then 1 by default
  #   interface  a network interface that must be up and have a carrier
  #   process    the name of a process that must run, as ps -e shows it
  # Never check through a floating address: its owner would answer.
  http      = "http://127.0.0.1:8080/ping"
  tcp       = null
  command   = null
  service   = null
  interface = null
  process   = null

  # With command: the user that runs it, as "USER" or "USER:GROUP". Unset: the agent's.
  user = null

  # With http: request headers; whether any certificate will do; and what to expect, a
  # status such as 204 or a text in the answer. Unset: any status from 200 to 299.
  header          = null
  tls_skip_verify = false
  expect          = null

  # The time between two runs, 100ms to 1h, and how long one may take, 1ms to 1h.
  # Runs never overlap: a long one delays the next. Unset: 1s and 900ms.
  interval = null
  timeout  = null

  # How many runs in a row, 1 to 100, must succeed before the service is fit, and fail
  # before it is not. Before the first ones it is not fit. Unset: 3 and 2.
  # For an http check with neither interval nor fall, both are 1. Its run may take 1.5s,
  # and repeats a failed request after 20ms, and an unanswered one after 1s.
  rise = null
  fall = null
}

# A program that is run when something happens to an address on this host. The hooks of
# one address run one after the other, in the order of the events. docs/reference/hooks.md has
# their environment and what happens when one fails or hangs.
hook "notify" {
  # When to run it:
  #   "standby"      the agent has started, and this host has none of its addresses
  #   "acquired"     this host serves the address
  #   "rebound"      it had to bind the address again, so routes with that source are gone
  #   "pre_release"  it is about to give the address away on purpose; that waits for
  #                  the hook, up to its timeout
  #   "released"     it has given the address away on purpose
  #   "lost"         it has lost the lock, the session, the link or the address
  #   "conflict"     it has given the address up because another station has it
  #   "unfit"        a service that the address requires is not fit on this host
  #   "fit"          all of them are
  on = ["acquired", "released", "lost", "conflict", "unfit", "fit"]

  # The program and its arguments, without a shell.
  command = ["/etc/consul-vip/notify.sh"]

  # The user that runs it, as "USER" or "USER:GROUP". Unset: the agent's.
  user = null

  # How long a run may take, 100ms to 5m; then it is killed with its children.
  timeout = "5s"

  # The addresses whose events count. Unset: all, unless groups is set.
  vips = null

  # The groups for which it runs once, instead of once for each address, such as ["web"].
  groups = null

  # With true, this hook attaches its addresses that have bind = false: it runs before their
  # other "acquired" hooks, and only its result says whether an address works.
  attach = false
}

# One block per floating address, IPv4 or IPv6. A prefix length can follow, as in
# "10.77.0.100/24". Keep the default, /32 or /128, unless the address must add the route
# of its subnet.
vip "10.77.0.100" {
  # With false, this host does nothing for the address but hold its lock and run its
  # hooks, which attach a cloud's own floating address for example: see examples/cloud.
  # Then interface, on_conflict, takeover, dead_man, reset_connections, announce and
  # host_check have no effect, and each is a warning.
  bind = true

  # The interface to bind the address to. Unset: the one whose subnet contains the
  # address. If several do, the agent chooses one and warns. Without an interface, this
  # host cannot take the address. The agent then starts only if another address has an
  # interface, if there is a pool, or in a shipped Nomad job outside the address's subnet.
  interface = null

  # The preference of this host, 0 to 1000; the lowest number goes first. Hosts of
  # equal priority share several addresses evenly. A running owner keeps its address
  # when a preferred host returns, unless preempt is set.
  priority = 100

  # The reaction when another host on the network claims the address:
  #   "exit"    unbind it, release the lock and exit with code 5; the supervisor
  #             restarts the agent, which contends again
  #   "quit"    the same with code 0, for a supervisor that then does not restart it
  #   "contend" the same without exiting: only this address moves
  #   "defend"  announce the address again if Consul confirms the lock, else exit
  #   "log"     only log it, while both hosts answer for the address
  # If that host claims the address again within ten minutes, or answers when the
  # next owner probes, only this address is given up, with each of the first three.
  on_conflict = "exit"

  # The reaction when the lock is lost but the session is not, for example because
  # an operator deleted the key, or when another program removed the address five
  # times within a minute: "exit" unbinds it and exits with code 4, "contend" unbinds
  # only this address and contends for it again.
  on_loss = "exit"

  # What the owner does when Consul does not answer for session_ttl: "release" unbinds
  # the address and exits with code 4, "keep" serves on until Consul returns or a host
  # that has the lock asks for the address. With "failover" it does the same, and a
  # standby also takes over without Consul if the owner fails.
  on_outage = "release"

  # Whether a host resets its TCP connections to the address once another host has it.
  # If false, a client that only waits for data does not notice the move.
  reset_connections = false

  # What to do before binding an address that the previous owner did not release:
  # "probe" sends probes and binds when no station answers; "strict" first
  # waits for the previous owner's session_ttl, for networks that can split in two
  # halves. With "strict" there is no host check.
  takeover = "probe"

  # Whether a running owner hands the address to a node with a better priority (or,
  # among equal ones, to the node whose share of the addresses it is) once that node
  # has been a member for preempt_delay, 1s to 1h. If false, an address moves only
  # when it must or is pinned elsewhere. Use the same setting on all hosts.
  preempt       = false
  preempt_delay = "10s"

  # How long the kernel keeps the address without a refresh by the agent: whole
  # seconds, at least 2s and less than session_ttl - 1s. The agent refreshes it every
  # second. If the agent is killed or frozen, the address is gone after this time, and
  # until then it goes on answering. Less than check_ttl + 2s is a warning: no host
  # answers until the lock is free. So the default follows a check_ttl above 5s.
  # Raise it on hosts that may stall for seconds, such as small virtual machines.
  dead_man = "7s"

  # The checks that the address requires, such as ["traefik"]. If one fails, the address
  # moves to a host where all are fit. If no host is fit, "keep" serves the address
  # anyway, and "release" takes it down.
  require       = []
  when_none_fit = "keep"

  # The owner announces the address when it binds it, several times in the first
  # seconds, and then every interval, 1s to 1h, plus or minus at most jitter. Change
  # it only if your switches forget addresses sooner. Unset, jitter is a tenth of
  # interval.
  announce {
    interval = "10s"
    jitter   = "1s"
  }

  # The host check for this address alone. Unset keys are as in the block above.
  host_check {
    interval  = "25ms"
    misses    = null
    witnesses = []
  }
}

# Addresses that stay on one host. The keys that decide where they go are the group's, and
# mean the same as above. Each vip block in it takes all the other keys.
group "web" {
  priority      = 100
  preempt       = false
  preempt_delay = "10s"
  require       = []
  when_none_fit = "keep"

  # The default for its addresses.
  on_outage = "release"

  vip "10.77.0.101" {}
  vip "fd77::101" {}
}

# Addresses that services ask for, by a tag such as "consul-vip.address=10.77.0.110".
# A host contends for one while a service of its Consul agent has the tag, and is fit
# while that is healthy. The block also takes all keys and blocks of a vip, with other
# defaults for three: on_conflict and on_loss are "contend", and when_none_fit is "release".
pool "public" {
  # Addresses, ranges and CIDR blocks.
  addresses = ["10.77.0.110-10.77.0.150", "fd77::200/120"]

  # The services that may ask: names, or prefixes such as "web-*".
  services = ["*"]

  # Unset, a pool requires no check. A check that nothing requires never runs.
  require = ["traefik"]
}
