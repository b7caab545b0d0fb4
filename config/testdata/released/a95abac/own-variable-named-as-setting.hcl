consul {
  address = env("CONSUL_VIP_HTTP_ADDRESS")
}
vip "10.77.0.100" {}
