package simulation

// poolMutations are mistakes of the addresses that services ask for.
var poolMutations = []mutation{
	{
		"a host contends for a service that has left",
		"cmd/consul-vip/internal/discovery/grant.go",
		"if g.Left && !g.Lingers {", "if false {",
		"which is not configured", "^service leaves$",
	},
	{
		"a second service gets the address of the first",
		"cmd/consul-vip/internal/discovery/ownership.go",
		`owner != "" && owner != service {`, "false {",
		"which is not configured", "^service leaves$",
	},
}
