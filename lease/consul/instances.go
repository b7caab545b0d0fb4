package consul

import (
	"regexp"
	"slices"
)

// DecidingInstance returns the index of the instance that decides how healthy a service is on one host, or -1 if there is none.
// Among the instances that no other instance makes up for, the first of the least healthy decides. The result depends on
// nothing but the registrations.
func DecidingInstance(instances []ServiceInstance) int {
	deciding := -1
	for n, i := range instances {
		worse := deciding < 0 || i.severity() > instances[deciding].severity()
		if worse && !slices.ContainsFunc(instances, func(o ServiceInstance) bool { return o.makesUpFor(i) }) {
			deciding = n
		}
	}
	return deciding
}

// severity orders instances: passing, with a warning, critical.
func (i ServiceInstance) severity() int {
	switch {
	case i.Reason == "":
		return 0
	case i.Warning:
		return 1
	}
	return 2
}

// makesUpFor reports whether i does the job of a less healthy instance, such as a canary that is starting, or another role of
// the same server. An instance on another port does another job, and an instance without a check may be dead itself.
func (i ServiceInstance) makesUpFor(o ServiceInstance) bool {
	return i.Checked && i.severity() < o.severity() && (i.Port == o.Port || sameNomadBlock(i.ID, o.ID))
}

// nomadID matches the ID under which Nomad registers a service. It captures what follows the allocation's ID: the task or the
// group, the service, and the label of its port.
var nomadID = regexp.MustCompile(`^_nomad-task-[[:xdigit:]-]{36}(-.*)`)

// sameNomadBlock reports whether two instances come from the same service block, in any allocation. Their ports may be dynamic.
func sameNomadBlock(a, b string) bool {
	x := nomadID.FindStringSubmatch(a)
	y := nomadID.FindStringSubmatch(b)
	return x != nil && y != nil && x[1] == y[1]
}
