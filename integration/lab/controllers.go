package lab

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The controllers that Nomad uses, with control groups of either version.
const (
	nomadControllersV1 = "cpu cpuset freezer memory"
	nomadControllersV2 = "+cpu +cpuset +io +memory +pids"
)

// BootWithControllers is [Host.Boot] for a system that may divide its processors and memory among control groups of its
// own. Nomad 1.7.7 and later run no task otherwise.
func (h *Host) BootWithControllers(ctx context.Context, files map[string]string, enabled ...string) (*System, error) {
	if _, err := os.Stat(cgroupRoot + "/cgroup.controllers"); err == nil {
		// With version 2, nspawn passes on the controllers that the machine has enabled.
		if err := writeCgroup(cgroupRoot, "cgroup.subtree_control", nomadControllersV2); err != nil {
			return nil, err
		}
		return h.Boot(ctx, files, enabled...)
	}

	// With version 1, the system needs a group for each controller, and nspawn mounts those read-only.
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	s := h.newSystem()
	for controller := range strings.FieldsSeq(nomadControllersV1) {
		s.parents = append(s.parents, groupOf(string(own), controller)) // the limits of this process still apply
	}
	if err := s.boot(ctx, files, enabled); err != nil {
		return nil, err
	}
	for controller := range strings.FieldsSeq(nomadControllersV1) {
		if _, err := s.Run(ctx, "mount", "-o", "remount,bind,rw", filepath.Join(cgroupRoot, controller)); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	return s, nil
}

// groupOf returns the directory of a process's group for a controller of version 1, given its /proc/PID/cgroup.
func groupOf(groups, controller string) string {
	top := filepath.Join(cgroupRoot, controller)
	for line := range strings.Lines(groups) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		dir := filepath.Join(top, fields[2])
		if _, err := os.Stat(dir); err == nil && slices.Contains(strings.Split(fields[1], ","), controller) {
			return dir
		}
	}
	return top // a container has its own group there
}
