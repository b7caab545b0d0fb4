# One address in front of a Traefik that Nomad runs on every host.
# docs/start/ingress.md has Traefik's job, and all other steps.

check "registered" { service = "traefik" } # moves before Nomad stops Traefik

check "answers" {                          # moves if it crashes or hangs, also without Consul
  http = "http://127.0.0.1:8082/ping"
}

vip "10.77.0.100" {
  require           = ["registered", "answers"]
  on_outage         = "failover" # for hosts that are Consul's servers
  reset_connections = true       # or requests under way hang after a move
}
