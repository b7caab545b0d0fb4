consul {
  check_ttl = "10s"
}
vip "10.77.0.100" {}
