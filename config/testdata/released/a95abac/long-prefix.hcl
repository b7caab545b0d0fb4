consul {
  prefix = "infrastructure/infrastructure/infrastructure/infrastructure/infrastructure/infrastructurs"
}
vip "10.77.0.100" {}
