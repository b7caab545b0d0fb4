# An Elastic IP of Exoscale. The agent holds the lock and runs the hook; the network of
# the provider sends the address's traffic to the instance that the hook attaches it to. README.md
# in this directory says what each instance needs.

vip "203.0.113.10" {
  # Do not touch interfaces or the wire: each instance has the address all the time.
  bind = false
}

hook "exoscale" {
  # Not on "lost": a host that has lost Consul may be the only one that still serves.
  on      = ["acquired", "released", "conflict"]
  command = ["/etc/consul-vip/exoscale.sh"]

  # The address works when this hook has succeeded, whatever other hooks it has.
  attach = true

  # The script gives up after 25 s, with a message. Then the agent runs it again.
  timeout = "30s"

  vips = ["203.0.113.10"]
}
