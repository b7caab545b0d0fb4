package cli

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/operator"
	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestTransition(t *testing.T) {
	for want, out := range map[string]operator.Outcome{
		"10.0.0.1: h1 -> h2 in 20 ms":               {From: "h1", State: kv.StatusHeld, Node: "h2", Took: 20 * time.Millisecond},
		"10.0.0.1: nobody -> h2 in 1.2 s":           {State: kv.StatusHeld, Node: "h2", Took: 1200 * time.Millisecond},
		"10.0.0.1: h1 -> nobody in 0 ms":            {From: "h1", State: kv.StatusFree},
		"10.0.0.1: h1 -> another program in 999 ms": {From: "h1", State: kv.StatusForeign, Took: 999 * time.Millisecond},
		"10.0.0.1: another program -> h1 in 1 ms":   {FromForeign: true, State: kv.StatusHeld, Node: "h1", Took: time.Millisecond},
		"10.0.0.1: another program holds its lock":  {FromForeign: true, State: kv.StatusForeign, Took: time.Millisecond},
		"10.0.0.1: h1 holds it with its group web":  {Group: "web", From: "h1", State: kv.StatusHeld, Node: "h1"},
		"10.0.0.1: h1 holds it":                     {From: "h1", State: kv.StatusHeld, Node: "h1"},
		"10.0.0.1: no node holds it":                {State: kv.StatusFree},
	} {
		out.VIP = "10.0.0.1"
		assert.Equal(t, want, transition(out))
	}
}

func TestOwnership(t *testing.T) {
	assert.Equal(t, "h1 holds it", ownership(operator.Outcome{State: kv.StatusHeld, Node: "h1"}))
	assert.Equal(t, "another program holds its lock", ownership(operator.Outcome{State: kv.StatusForeign}))
	assert.Equal(t, "no node holds it", ownership(operator.Outcome{State: kv.StatusFree}))
}
