max_arp_rate = 15
check "web" {
  tcp = "127.0.0.1:443"
}
vip "10.77.0.100" {
  on_outage         = "keep"
  reset_connections = true
}
group "router" {
  priority      = 10
  preempt       = true
  preempt_delay = "1m"
  require       = ["web"]
  when_none_fit = "release"
  on_outage     = "keep"
  vip "10.77.0.101/24" {
    interface = "eth0"
  }
  vip "fd77::101" {}
}
pool "public" {
  addresses = ["10.77.0.110-10.77.0.150", "10.77.0.160", "fd77::200/120"]
  services  = ["web-*", "db"]
  priority  = 20
  on_outage = "keep"
}
hook "routes" {
  on      = ["acquired"]
  command = ["/bin/true"]
  groups  = ["router"]
}
