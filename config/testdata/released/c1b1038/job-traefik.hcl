log_level = "info"
log_json  = true

consul {
  prefix = "consul-vip"
}

http {
  address = env("NOMAD_ADDR_http")
}

# As this host's Consul agent says, on which Nomad registers Traefik.
check "traefik" {
  service = "traefik"
}

          vip "10.77.0.100" {
  # To prefer a client, set vip_priority = "10" in its metadata.
  priority      = 10
  require       = ["traefik"]
  when_none_fit = "keep"
}
          vip "10.77.0.101" {
  # To prefer a client, set vip_priority = "10" in its metadata.
  priority      = 10
  require       = ["traefik"]
  when_none_fit = "keep"
}
          