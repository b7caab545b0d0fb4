// Package k8s has the one provider that Consul imports by name.
package k8s

// Provider is never asked.
type Provider struct{}
