log_level = "info"
log_json  = true

consul {
  prefix     = "consul-vip"
  token_file = "/consul_token"
}

http {
  address = env("NOMAD_ADDR_http")
}

          vip "10.77.0.100" {
  # To prefer a client, set vip_priority = "10" in its metadata.
  priority = 10
}
          vip "10.77.0.101" {
  # To prefer a client, set vip_priority = "10" in its metadata.
  priority = 10
}
          