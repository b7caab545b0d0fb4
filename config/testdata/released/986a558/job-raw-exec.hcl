log_level = env("CONSUL_VIP_LOG_LEVEL", "info")
log_json  = env("CONSUL_VIP_LOG_JSON", true)

data_dir = env("CONSUL_VIP_DATA_DIR", "/alloc/data")

consul {
  prefix = env("CONSUL_VIP_CONSUL_PREFIX", "consul-vip")
}

http {
  address = env("NOMAD_ADDR_http")
}

vip "10.77.0.100" {
  # To prefer a client, set vip_priority = "10" in its metadata.
  priority  = env("CONSUL_VIP_VIP_PRIORITY", 100)
  on_outage = env("CONSUL_VIP_VIP_ON_OUTAGE", "failover")
}
vip "10.77.0.101" {
  # To prefer a client, set vip_priority = "10" in its metadata.
  priority  = env("CONSUL_VIP_VIP_PRIORITY", 100)
  on_outage = env("CONSUL_VIP_VIP_ON_OUTAGE", "failover")
}
pool "default" {
  addresses = ["10.77.0.110-10.77.0.150"]
  priority  = env("CONSUL_VIP_VIP_PRIORITY", 100)
  on_outage = env("CONSUL_VIP_VIP_ON_OUTAGE", "failover")
}
