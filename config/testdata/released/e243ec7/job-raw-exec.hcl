log_level = "info"
log_json  = true

# For a start without Consul. The directory outlives the task, but not the allocation.
data_dir = "/alloc/data"

consul {
  prefix = "consul-vip"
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
          