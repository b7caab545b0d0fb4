# An address for the primary of a Patroni cluster, and one for readers. Every host of the
# cluster has this file. Patroni elects the primary; the addresses only follow its REST API.

check "primary" {
  http = "http://127.0.0.1:8008/primary"
}

# A replica that is at most 16 MB behind the primary.
check "replica" {
  http = "http://127.0.0.1:8008/replica?lag=16MB"
  rise = 3 # a replica that has only just caught up may fall behind again
}

vip "10.77.0.100" {
  require = ["primary"]

  # While there is no primary, no host has the address.
  when_none_fit = "release"

  # Serve on while Consul is down, as Patroni does with failsafe_mode.
  on_outage = "keep"

  # After a move, reset the clients that wait for an answer.
  reset_connections = true
}

vip "10.77.0.101" {
  require           = ["replica"]
  when_none_fit     = "release"
  on_outage         = "keep"
  reset_connections = true
}
