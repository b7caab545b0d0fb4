package simulation

// poolMutations are mistakes of the addresses that services ask for.
var poolMutations = []mutation{
	{
		"a host contends for a service that has left",
		"internal/agent/discovery/grant.go",
		"if g.Left && !g.Lingers {", "if false {",
		"which is not configured", "^service leaves$",
	},
	{
		"a second service gets the address of the first",
		"internal/agent/discovery/entitlement.go",
		`owner != "" && owner != service {`, "false {",
		"which is not configured", "^service leaves$",
	},
}
