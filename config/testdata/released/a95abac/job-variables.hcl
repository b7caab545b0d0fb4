log_level = "info"
log_json  = true

consul {
  prefix     = "consul-vip"
  token_file = "/secrets/consul_token"
}

vip "10.77.0.100" {
  # A client with the metadata vip_priority = "10" is preferred.
  priority = 10
}
vip "10.77.0.101" {
  # A client with the metadata vip_priority = "10" is preferred.
  priority = 10
}
