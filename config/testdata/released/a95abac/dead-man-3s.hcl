vip "10.77.0.100" {
  dead_man = "3s"
}
