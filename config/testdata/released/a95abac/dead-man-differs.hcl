vip "10.77.0.100" {
  dead_man = "20s"
}
vip "10.77.0.101" {
  dead_man = "5s"
}
vip "10.77.0.102" {}
