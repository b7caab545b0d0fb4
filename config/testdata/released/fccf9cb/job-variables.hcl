log_level = "info"
log_json  = true

# For a start without Consul.
data_dir = "/alloc/data"

consul {
  prefix     = "consul-vip"
  token_file = "/secrets/consul_token"
}

http {
  address = env("NOMAD_ADDR_http")
}

vip "10.77.0.100" {
  # To prefer a client, set vip_priority = "10" in its metadata.
  priority  = 100
  on_outage = "failover"
}
vip "10.77.0.101" {
  # To prefer a client, set vip_priority = "10" in its metadata.
  priority  = 100
  on_outage = "failover"
}
pool "default" {
  addresses = ["10.77.0.100-10.77.0.150", "fd77::100/120", ]
  priority  = 100
  on_outage = "failover"
}
