# Converted from debian.conf by consul-vip import.
# - keepalived prefers the highest priority and consul-vip the lowest, so each is subtracted
#   from 255.

# Left out:
# - Warning: line 4, notification_email: the agent sends no mail, but a hook can.
# - line 7, notification_email_from: it configures keepalived itself.
# - line 8, smtp_server: it configures keepalived itself.
# - line 9, smtp_connect_timeout: it configures keepalived itself.
# - line 10, router_id: it configures keepalived itself.
# - Warning: line 26, virtual_server: consul-vip does not balance load. keepalived can go on
#   doing that without the vrrp blocks.

# vrrp_instance VI_1, line 13
# - line 15, virtual_router_id: the address itself names the lock in Consul.
# - Warning: line 16, nopreempt: keepalived applies it on the host that returns, but consul-vip
#   on the owner. If this is the preferred host, remove preempt and preempt_delay on all other
#   hosts. Otherwise copy preempt and preempt_delay from the preferred host.
# - line 18, advert_int: host_check sets how soon a dead host is detected.
group "VI_1" {
  priority  = 155 # 255 - 100
  on_outage = "failover"

  vip "198.51.100.21" {
    interface = "eth0"
  }
  vip "198.51.100.22" {
    interface = "eth0"
  }
  vip "198.51.100.23" {
    interface = "eth0"
  }
}
