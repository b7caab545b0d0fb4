package binding

import _ "github.com/consul-vip/consul-vip/internal/testkit/cleanenv"
