package consul

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/consul/api"
)

// Value is a key that is neither a lock nor a member's.
//
// Write keys outside the prefix with a separate Client. A Client that follows the prefix never sees the index of such a write
// in its list, and would conclude that a snapshot was restored.
type Value struct {
	Key   string
	Data  []byte
	Index uint64 // the key's ModifyIndex; 0: it does not exist
}

// ReadValue reads a key.
func (c *Client) ReadValue(ctx context.Context, key string) (Value, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	pair, _, err := c.api.KV().Get(key, query(ctx))
	switch {
	case err != nil:
		return Value{}, c.failed("reading "+key, err)
	case pair == nil:
		return Value{Key: key}, nil
	}
	return Value{key, pair.Value, pair.ModifyIndex}, nil
}

// WriteValue writes a key if it is still as it was at v.Index. The error is ErrConflict if it is not.
func (c *Client) WriteValue(ctx context.Context, v Value) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	written, _, err := c.api.KV().CAS(&api.KVPair{Key: v.Key, Value: v.Data, ModifyIndex: v.Index}, write(ctx))
	switch {
	case err != nil:
		return c.failed("writing "+v.Key, err)
	case !written:
		return fmt.Errorf("writing %s: %w: it has changed", v.Key, ErrConflict)
	}
	return nil
}

// ListValues reads the keys in a folder. The error is ErrFiltered if the ACL token may read none of them.
func (c *Client) ListValues(ctx context.Context, folder string) ([]Value, error) {
	l, err := c.list(ctx, folder, 0, 0, readTimeout)
	if err != nil {
		return nil, err
	}
	values := make([]Value, len(l.Pairs))
	for i, p := range l.Pairs {
		values[i] = Value{p.Key, p.Value, p.ModifyIndex}
	}
	return values, nil
}

// AwaitValues returns the index of a folder as soon as it is another than index, or after 20 s.
func (c *Client) AwaitValues(ctx context.Context, folder string, index uint64) (uint64, error) {
	// Some releases of Consul 1.22 cut a request off after 30 s. An election can hold a query up for 7 s before its wait.
	const wait = 20 * time.Second
	l, err := c.list(ctx, folder, index, wait, wait+wait/16+readTimeout)
	return l.Index, err
}
