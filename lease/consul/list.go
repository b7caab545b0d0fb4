package consul

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	"github.com/hashicorp/consul/api"
)

// listKeys is api.KV.List, but [Transport] decodes the keys while they arrive. Consul sends the whole list
// after each change and every few seconds, 0.6 MB for a thousand locks. Its client would copy that into
// buffers of four times the size, and then read it twice.
func (c *Client) listKeys(ctx context.Context, folder string, options *api.QueryOptions) (api.KVPairs, *api.QueryMeta, error) {
	var streamed api.KVPairs
	rest, meta, err := c.api.KV().List(folder, options.WithContext(context.WithValue(ctx, listKey{}, &streamed)))
	return append(streamed, rest...), meta, err
}

// listKey is the key of an *api.KVPairs in the context of a request for a list.
type listKey struct{}

// streamList decodes the answer to a request of listKeys, and leaves an empty list in its place. It leaves
// other answers as they are. After an error the body is closed.
func streamList(r *http.Request, resp *http.Response) error {
	pairs, wanted := r.Context().Value(listKey{}).(*api.KVPairs)
	if !wanted || resp.StatusCode != http.StatusOK {
		return nil
	}
	body := resp.Body
	defer func() { _ = body.Close() }()
	resp.Body = io.NopCloser(strings.NewReader("[]"))
	if err := json.UnmarshalRead(body, pairs, jsontext.AllowInvalidUTF8(true)); err != nil {
		return fmt.Errorf("reading the list: %w", err)
	}
	return nil
}
