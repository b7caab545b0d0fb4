// Package bodylimit lets a caller limit one answer of Consul, without adding to the public API of lease/consul.
package bodylimit

// Key is the key of an int64 in a request's context. Reading more bytes of the answer fails with [net/http.MaxBytesError].
type Key struct{}
