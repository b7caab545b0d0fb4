# Converted from dual-stack.conf by consul-vip import.
# - keepalived prefers the highest priority and consul-vip the lowest, so each is subtracted
#   from 255.
# - If all hosts have the same priority, remove preempt and preempt_delay. keepalived then
#   never moves an address back, but preempt does, which breaks its connections again.
# - The prefix lengths are keepalived's. Remove them if each host has its own address in the
#   subnet.

# vrrp_instance V4, line 1
# - line 2, state: the lock in Consul decides which host begins.
# - line 4, virtual_router_id: the address itself names the lock in Consul.
# - Warning: line 6, preempt_delay: keepalived applies it on the host that returns, but
#   consul-vip on the owner. If this is the preferred host, set preempt_delay = "1m" on all
#   other hosts too. Otherwise copy preempt and preempt_delay from the preferred host.
group "V4" {
  priority      = 55 # 255 - 200
  preempt       = true
  preempt_delay = "1m"
  on_outage     = "failover"

  vip "198.51.100.10/24" {
    interface = "bond0"
  }
  vip "2001:db8:1::10/64" {
    interface = "bond0"
  }
}

# vrrp_instance V6, line 16
# - line 18, state: the lock in Consul decides which host begins.
# - line 20, virtual_router_id: the address itself names the lock in Consul.
# - line 22, version: there is no VRRP.
group "V6" {
  priority      = 55 # 255 - 200
  preempt       = true
  preempt_delay = "1s"
  on_outage     = "failover"

  vip "fe80::92/64" {
    interface = "bond0"
  }
  vip "2001:db8:1::11/64" {
    interface = "bond0"
  }
}
