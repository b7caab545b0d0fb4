http { address = env("NOMAD_ADDR_http") }
vip "10.77.0.100" {}
