// Package discover replaces the library behind Consul's cloud auto-join. That library imports the SDKs of a dozen
// clouds, which are a third of all the source that Consul needs. The lab's agents join by address.
package discover

import (
	"errors"
	"log"
)

// Provider is a cloud.
type Provider any

// Providers has no cloud.
var Providers map[string]Provider

// Option is ignored.
type Option struct{}

// WithUserAgent returns an Option.
func WithUserAgent(string) Option { return Option{} }

// WithProviders returns an Option.
func WithProviders(map[string]Provider) Option { return Option{} }

// Discover refuses every query.
type Discover struct{}

// New returns a Discover.
func New(...Option) (*Discover, error) { return new(Discover), nil }

// Names returns the supported clouds, which are none.
func (*Discover) Names() []string { return nil }

// Addrs fails. Consul calls it only for a retry_join with "provider=".
func (*Discover) Addrs(string, *log.Logger) ([]string, error) {
	return nil, errors.New("this Consul was built for tests, without cloud auto-join")
}
