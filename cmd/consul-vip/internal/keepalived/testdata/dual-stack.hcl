# From dual-stack.conf, by consul-vip import.
# - keepalived prefers the highest priority and consul-vip the lowest, so each one is
#   subtracted from 255.
# - The prefix lengths are keepalived's. Without them the address affects no other one, so
#   leave them out if each host has an address of its own in the subnet.
# - Each address has a lock of its own. Those with the same priorities and checks prefer the
#   same host, but can be on different ones.

# vrrp_instance V4, line 1
# - line 2, state BACKUP: the lock in Consul decides who begins.
# - line 4, virtual_router_id 91: there is no VRRP: the address itself names the lock in
#   Consul.
vip "198.51.100.10/24" {
  interface     = "bond0"
  priority      = 55 # 255 - 200
  preempt       = true
  preempt_delay = "1m"
}

vip "2001:db8:1::10/64" {
  interface     = "bond0"
  priority      = 55 # 255 - 200
  preempt       = true
  preempt_delay = "1m"
}

# vrrp_instance V6, line 16
# - line 18, state BACKUP: the lock in Consul decides who begins.
# - line 20, virtual_router_id 92: there is no VRRP: the address itself names the lock in
#   Consul.
# - line 22, version 3: there is no VRRP.
# - line 25 is left out: "fe80::92/64" is a link-local address, which any host may assign to
#   itself. Use an address in the subnet that the hosts share.
# - line 26, preferred_lft 0: an address has no options.
vip "2001:db8:1::11/64" {
  interface = "bond0"
  priority  = 55 # 255 - 200
  preempt   = true
}
