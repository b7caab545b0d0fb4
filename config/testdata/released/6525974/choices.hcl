vip "10.77.0.100" {
  on_conflict = "quit"
}
vip "10.77.0.101" {
  on_conflict = "contend"
}
vip "10.77.0.102" {
  on_conflict = "log"
}
vip "fd77::100/64" {
  on_conflict   = "defend"
  on_loss       = "contend"
  takeover      = "strict"
  preempt       = true
  preempt_delay = "1m"
  require       = ["web"]
  when_none_fit = "release"
}
check "web" {
  tcp = "127.0.0.1:443"
}
hook "drain" {
  on      = ["pre_release"]
  command = ["/bin/true"]
  vips    = ["fd77::100"]
}
