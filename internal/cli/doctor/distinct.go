package doctor

import "slices"

// distinct collects findings about other hosts, and keeps one for each reason. The zero value is ready to use.
type distinct struct {
	reasons  []string
	findings []Finding // one for each of reasons
}

func (d *distinct) add(reason, host string, f Finding) {
	if i := slices.Index(d.reasons, reason); i >= 0 {
		d.findings[i].SameFor = append(d.findings[i].SameFor, host)
		return
	}
	d.reasons = append(d.reasons, reason)
	d.findings = append(d.findings, f)
}

func (d *distinct) all() (findings []Finding) {
	for _, f := range d.findings {
		if len(f.SameFor) > 0 {
			f.Found += "; the same for " + list(f.SameFor)
		}
		findings = append(findings, f)
	}
	return findings
}

// ofEach returns the distinct findings about some members. find must call the member who, so that they can be compared.
func ofEach(nodes []string, find func(node, who string) []Finding) []Finding {
	var found distinct
	for _, node := range nodes {
		nameless := find(node, "")
		for i, f := range find(node, node) {
			found.add(nameless[i].Found, node, f)
		}
	}
	return found.all()
}
