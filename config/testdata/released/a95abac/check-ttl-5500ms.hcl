consul {
  check_ttl = "5500ms"
}
vip "10.77.0.100" {}
