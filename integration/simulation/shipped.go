package simulation

import (
	"net/netip"

	"github.com/consul-vip/consul-vip/config"
)

// shipped is a file that sets no timing, as the agent reads it. So the simulation follows each change of a default.
var shipped = mustParse(`
check "web" { service = "web" }
check "store" { command = ["` + probeProgram + `", "store"] }
hook "diary" {
  on      = ["acquired", "pre_release", "released", "lost", "conflict", "fit", "unfit"]
  command = ["diary"]
}
vip "10.0.0.1" { interface = "` + ifname + `" }
`)

func mustParse(text string) *config.Config {
	cfg, err := config.Texts{"shipped.hcl": []byte(text)}.Load(nil, "shipped.hcl")
	if err != nil {
		panic(err)
	}
	return cfg
}

// shippedWith returns a configuration with the defaults and some addresses, and with neither checks nor hooks.
func shippedWith(addrs ...netip.Addr) config.Config {
	cfg := config.Config{LogLevel: shipped.LogLevel, Consul: shipped.Consul}
	for _, addr := range addrs {
		v := shipped.VIPs[0]
		v.Prefix = netip.PrefixFrom(addr, addr.BitLen())
		cfg.VIPs = append(cfg.VIPs, v)
	}
	return cfg
}
