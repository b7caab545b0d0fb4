vip "10.77.0.100" {
  interface = env("CONSUL_VIP_IFACE")
  priority  = env("CONSUL_VIP_PRIORITY_${env("SITE")}", "100")
}
