host_check {
  witnesses = ["10.77.0.2", "fd77::2"]
}
check "uplink" {
  interface = "eth1"
}
check "haproxy" {
  process = "haproxy"
}
vip "10.77.0.100" {
  on_outage = "failover"
  require   = ["uplink", "haproxy"]
}
group "gateway" {
  on_outage = "failover"
  vip "10.77.0.101/24" {}
  vip "fe80::1/64" {
    interface = "eth0"
  }
}
pool "public" {
  addresses = ["10.77.0.110-10.77.0.150"]
  on_outage = "failover"
}
