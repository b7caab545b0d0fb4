package main

import (
	"fmt"
	"io"
	"slices"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// limitPorts makes the switch count the frames of the hosts and the gateway, and enforce maxARPRate.
func (l *chaosLab) limitPorts() (err error) {
	ports := slices.Clone(l.Servers)
	if l.Gateway != nil {
		ports = append(ports, l.Gateway)
	}
	l.meter, err = l.NewMeter(l.maxARPRate, ports...)
	return err
}

// printRates prints the fullest second of any port.
func (l *chaosLab) printRates(out io.Writer) {
	arp, _ := l.meter.Busiest(lab.ARPFrames)
	nd, _ := l.meter.Busiest(lab.NDFrames)
	fmt.Fprintf(out, "\nmost frames of a port in one second: %d ARP, %d ND\n", arp, nd)
}

// lookAtPorts reports the ports that the switch has shut down, after the first seen ones.
func (w *watch) lookAtPorts(seen *int) {
	for _, report := range w.lab.meter.Shut()[*seen:] {
		w.violated("port rate", "%s", report)
		*seen++
	}
}

// rateFlag returns the flag that repeats the run's limit, if it has one.
func (o options) rateFlag() string {
	if o.maxARPRate == 0 {
		return ""
	}
	return fmt.Sprintf(" -max-arp-rate %d", o.maxARPRate)
}
