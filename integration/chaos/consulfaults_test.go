package main

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

func TestALateWriteDoesNotOutlastItsFault(t *testing.T) {
	consul, ctx := simconsul.New(t), t.Context()
	client, stop := consul.Client(func(next http.RoundTripper) http.RoundTripper { return next })
	defer stop()
	pin := passingKey{key: "pin", value: "h1", fault: 1}
	require.NoError(t, pin.put(ctx, client))
	require.Equal(t, "h1", string(consul.Get("pin").Value))
	require.NoError(t, pin.remove(ctx, client))

	require.ErrorContains(t, pin.put(ctx, client), "refused")
	require.Nil(t, consul.Get("pin"))

	pin.fault++
	require.NoError(t, pin.put(ctx, client))
}
