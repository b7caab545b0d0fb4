vip "10.77.0.100" {}

hook "stop" {
  on      = ["standby", "released"]
  command = ["/bin/true"]
}
