# A name with an A and an AAAA record in front of a load balancer: an IPv4 and an IPv6
# address that are always on the same host. Without the group block, hosts of equal
# priority would take one each.
#
# All hosts use the same file. VIP_PRIORITY=10 on the first host makes it the preferred one.

group "web" {
  priority = env("VIP_PRIORITY", "100")

  vip "10.77.0.100" {}
  vip "fd77::100" {}
}
