# The permissions of a token that all hosts share, as with Nomad's workload identity:
#
#   consul acl policy create -name consul-vip -rules @acl-policy.hcl
#
# Prefer a token for each host, with the rules that "consul-vip policy" prints. That command
# also prints the rules to add here for the services of checks and pools.

key_prefix "consul-vip/" {
  policy = "write"
}

key_prefix "consul-vip.history/" {
  policy = "write"
}

# This lets each host end any session of the datacenter, such as Vault's or Patroni's.
session_prefix "" {
  policy = "write"
}

service "consul-vip" {
  policy = "write"
}

# Without this, a pool sees neither "consul maint" nor the other checks of the node.
node_prefix "" {
  policy = "read"
}

agent_prefix "" {
  policy = "read"
}
