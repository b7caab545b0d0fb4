package consul

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"hash/maphash"
	"io"
	"net/http"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// listResult is Consul's answer to a request for a list.
type listResult struct {
	kv.List
	sum uint64 // the checksum of the answer's bytes
	// repeated says that the wait has ended without a change of the index, so Pairs were not decoded.
	repeated bool
}

// listResultKey is the key of a *listResult in the context of a request for a list.
type listResultKey struct{}

// listKeys is api.KV.List, but [Transport] decodes the keys while they arrive. Consul sends the whole list after each change
// and every few seconds, 0.6 MB for a thousand locks. Consul's own client would copy the list into buffers of four times its
// size, and then read it twice.
func (c *Client) listKeys(ctx context.Context, folder string, options *api.QueryOptions) (l listResult, err error) {
	rest, meta, err := c.api.KV().List(folder, options.WithContext(context.WithValue(ctx, listResultKey{}, &l)))
	if err != nil {
		return listResult{}, err
	}
	l.Pairs = append(l.Pairs, rest...)
	l.Index = meta.LastIndex
	l.Filtered = meta.ResultsFilteredByACLs
	return l, nil
}

// streamList decodes the answer to a request of listKeys into the request's listResult, and leaves an empty list in the body
// for Consul's client. It leaves other answers as they are. After an error the body is closed.
func streamList(r *http.Request, resp *http.Response) (err error) {
	l, wanted := r.Context().Value(listResultKey{}).(*listResult)
	if !wanted || resp.StatusCode != http.StatusOK {
		return nil
	}
	body := resp.Body
	defer func() { _ = body.Close() }()
	resp.Body = io.NopCloser(strings.NewReader("[]"))
	var sum maphash.Hash
	sum.SetSeed(checksumSeed)
	index := r.URL.Query().Get("index")
	l.repeated = index != "" && index == resp.Header.Get("X-Consul-Index")
	if l.repeated {
		_, err = io.Copy(&sum, body)
	} else {
		err = json.UnmarshalRead(io.TeeReader(body, &sum), &l.Pairs, jsontext.AllowInvalidUTF8(true))
	}
	if err != nil {
		return fmt.Errorf("reading the list: %w", err)
	}
	l.sum = sum.Sum64()
	return nil
}
