# The permissions of one host's agent in a Consul cluster with ACLs. Put the node name of
# the host's Consul agent into the two rules that need it:
#
#   rules=$(sed 's/"NODE"/"h1"/' host-policy.hcl) &&
#     consul acl policy create -name consul-vip-h1 -rules "$rules" &&
#     consul acl token create -policy-name consul-vip-h1
#
# If the configuration sets another prefix or service, change it here too.

# The locks, the owners' records and the members, which the agent writes. The pins and
# drained nodes, which operators write and the agent reads. The release requests, which
# operators write and the agent deletes. The slash matters: without it the rule would
# also cover "consul-vip-backup".
key_prefix "consul-vip/" {
  policy = "write"
}

# The history of moves, for "consul-vip history" and the status page. Without this rule
# the agent serves its addresses all the same, and keeps no history.
key_prefix "consul-vip.history/" {
  policy = "write"
}

# A session holds a lock, and a session belongs to a node. The agent creates, renews and
# destroys the session of its own node.
session "NODE" {
  policy = "write"
}

# It reads the sessions of other nodes to find out which node holds an address.
session_prefix "" {
  policy = "read"
}

# The agent registers itself as this service. The check of the service ends the session
# when the agent is killed or hangs.
service "consul-vip" {
  policy = "write"
}

# A check of the kind "service" reads the health of the service that it names. For each such
# check, add:
#
#   service "traefik" { policy = "read" }
#
# A pool sees the tags of only those services that the token may read. Add a rule for each
# entry of its "services", such as "web-*", or for the default, which is all:
#
#   service_prefix "web-" { policy = "read" }
#   service_prefix "" { policy = "read" }

# The agent reads the node name and the settings of the local Consul agent. It changes
# none of them, and needs no rule for nodes. With this optional one, a copy of a live
# machine is recognized at once, and also while the original's agent restarts:
#
#   node_prefix "" { policy = "read" }
agent "NODE" {
  policy = "read"
}
