# Converted from one-file.conf by consul-vip import.
# - Lines that begin with @ were read as on the host "first"; -config-id selects another one.
# - keepalived prefers the highest priority and consul-vip the lowest, so each is subtracted
#   from 255.
# - If all hosts have the same priority, remove preempt and preempt_delay. keepalived then
#   never moves an address back, but preempt does, which breaks its connections again.

# Left out:
# - Warning: line 6, include: /etc/keepalived/conf.d/*.conf does not exist here. If keepalived
#   finds it, the result lacks its contents.

# interface eth3, line 25
check "eth3" {
  interface = "eth3"
  rise      = 1
  fall      = 1
}

# interface eth2, line 25
check "eth2" {
  interface = "eth2"
  rise      = 1
  fall      = 1
}

# vrrp_instance VI_7, line 25
# - line 25, state: the lock in Consul decides which host begins.
# - line 25, virtual_router_id: the address itself names the lock in Consul.
# - Warning: line 25, smtp_alert: the agent sends no mail, but a hook can.
# - Warning: line 25, eth3: where this fails, keepalived never serves the addresses. Here a
#   host serves them if none is fit, because when_none_fit = "release" would also apply to the
#   checks with a weight.
# - Warning: line 25, eth2: there are no weights. Where this fails, the addresses move to a fit
#   host, whatever the priorities and nopreempt.
vip "10.77.0.7" {
  interface     = "eth0.7"
  priority      = 85 # 255 - 170
  preempt       = true
  preempt_delay = "1s"
  require       = ["eth3", "eth2"]
  on_outage     = "failover"
}

# vrrp_instance VI_8, line 27
# - line 27, state: the lock in Consul decides which host begins.
# - line 27, virtual_router_id: the address itself names the lock in Consul.
# - Warning: line 27, smtp_alert: the agent sends no mail, but a hook can.
# - Warning: line 27, eth3: where this fails, keepalived never serves the addresses. Here a
#   host serves them if none is fit, because when_none_fit = "release" would also apply to the
#   checks with a weight.
# - Warning: line 27, eth2: there are no weights. Where this fails, the addresses move to a fit
#   host, whatever the priorities and nopreempt.
vip "10.77.0.8" {
  interface     = "eth0.8"
  priority      = 85 # 255 - 170
  preempt       = true
  preempt_delay = "1s"
  require       = ["eth3", "eth2"]
  on_outage     = "failover"
}
