vip "10.77.0.100" {
  preempt_delay = "20s"
}
