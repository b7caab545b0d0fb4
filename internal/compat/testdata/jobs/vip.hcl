check "web" {
  command = ["/usr/bin/curl", "-f", "http://127.0.0.1:${env("PORT", "8080")}/"]
}

vip "10.77.0.100" {
  require = ["web"]
}
