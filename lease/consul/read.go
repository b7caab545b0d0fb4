package consul

import (
	"context"
	"fmt"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/lease/state"
)

// ReadLock reads the key of a lock from a leader that has made sure that it is
// one. A key that does not exist is the zero Lock.
func (c *Client) ReadLock(ctx context.Context, key string) (state.Lock, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	ctx, free, err := c.writer.slot(ctx)
	if err != nil {
		return state.Lock{}, fmt.Errorf("reading %s: %w", key, err)
	}
	defer free()
	get := c.getByPath
	if strings.Contains(key, ":") { // of an IPv6 address; Consul 1.21.5 refuses it in a path
		get = c.getByTransaction
	}
	pair, err := get(ctx, key)
	switch {
	case err != nil:
		return state.Lock{}, c.failed("reading "+key, err)
	case pair == nil:
		return state.Lock{}, nil
	}
	return state.NewLock(pair), nil
}

// getByPath returns a key, or nil if it does not exist.
func (c *Client) getByPath(ctx context.Context, key string) (*api.KVPair, error) {
	pair, meta, err := c.api.KV().Get(key, consistent(ctx))
	if err == nil && pair == nil && meta.LastIndex == 0 {
		err = errNoConsul
	}
	return pair, err
}

// getByTransaction is getByPath with the key in the body of the request. A transaction that only
// reads costs no Raft write.
func (c *Client) getByTransaction(ctx context.Context, key string) (*api.KVPair, error) {
	get := c.tenancy.operation(&api.KVTxnOp{Verb: api.KVGetOrEmpty, Key: key})
	ok, resp, _, err := c.api.Txn().Txn(api.TxnOps{get}, consistent(ctx))
	switch {
	case err != nil:
		return nil, err
	case ok && len(resp.Results) == 0:
		c.denied.report(ErrFiltered)
		return nil, ErrFiltered
	case !ok || resp.Results[0] == nil || resp.Results[0].KV == nil || resp.Results[0].KV.Key != key:
		return nil, errNoConsul
	case resp.Results[0].KV.ModifyIndex == 0:
		return nil, nil
	}
	return resp.Results[0].KV, nil
}
