package verdict

// StillConfigured is the refusal of a -remove whose address the new configuration has.
func StillConfigured(address string) Refusal {
	return Refusal{Fault: "-remove names " + address + ", but the new configuration still has it", WayOut: "Delete it there, or leave out -remove."}
}
