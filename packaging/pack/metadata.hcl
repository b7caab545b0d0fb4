app {
  url = "" # the project has no home page
}

pack {
  name        = "consul_vip" # nomad-pack allows no hyphen
  description = "Runs consul-vip, which keeps floating IP addresses, on every client of the cluster."
  version     = "1.1.0" # of the pack, not of consul-vip
}
