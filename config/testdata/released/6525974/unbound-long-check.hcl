consul {
  check_ttl = "20s"
}
vip "10.77.0.100" {
  bind = false
}
