package consul

import (
	"context"
	"fmt"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// ReadLock reads the key of a lock consistently. A key that does not exist is the zero Lock.
func (c *Client) ReadLock(ctx context.Context, key string) (kv.Lock, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	ctx, free, err := c.writer.slot(ctx)
	if err != nil {
		return kv.Lock{}, fmt.Errorf("reading %s: %w", key, err)
	}
	defer free()
	read := c.readByPath
	if strings.Contains(key, ":") { // the key of an IPv6 address; Consul 1.21.5 refuses a colon in a path
		read = c.readByTransaction
	}
	l, err := read(ctx, key)
	if err != nil {
		return kv.Lock{}, c.failed("reading "+key, err)
	}
	return l, nil
}

func (c *Client) readByPath(ctx context.Context, key string) (kv.Lock, error) {
	pair, meta, err := c.api.KV().Get(key, consistent(ctx))
	switch {
	case err != nil:
		return kv.Lock{}, err
	case pair == nil && meta.LastIndex == 0:
		return kv.Lock{}, errNoConsul
	case pair == nil:
		return kv.Lock{}, nil
	}
	return kv.NewLock(pair), nil
}

// readByTransaction reads a lock with the key in the request's body instead of its path. A transaction that only reads costs no
// Raft write. It returns a missing key as a key without index, session and value.
func (c *Client) readByTransaction(ctx context.Context, key string) (kv.Lock, error) {
	get := c.tenancy.operation(&api.KVTxnOp{Verb: api.KVGetOrEmpty, Key: key})
	ok, resp, _, err := c.api.Txn().Txn(api.TxnOps{get}, consistent(ctx))
	switch {
	case err != nil:
		return kv.Lock{}, err
	case ok && len(resp.Results) == 0:
		c.denied.report(ErrFiltered)
		return kv.Lock{}, ErrFiltered
	case !ok || resp.Results[0] == nil || resp.Results[0].KV == nil || resp.Results[0].KV.Key != key:
		return kv.Lock{}, errNoConsul
	}
	return kv.NewLock(resp.Results[0].KV), nil
}
