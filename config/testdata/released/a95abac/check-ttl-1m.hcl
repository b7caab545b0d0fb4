consul {
  check_ttl = "1m"
}
vip "10.77.0.100" {}
vip "10.77.0.101" {}
