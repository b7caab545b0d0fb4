consul {
  session_ttl = "10s"
  check_ttl   = "8s"
}
vip "10.77.0.100" {}
