package hook

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// An address may be lost while pre_release waits for the hook before it.
func TestNoHookBeginsAfterItsJobHasEnded(t *testing.T) {
	bubble(t, hooks(time.Second, "a"), func(r *run) {
		r.serve()
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		for range 20 { // a select decides by chance
			r.Await(ended, Event{Kind: config.HookPreRelease, Address: vip})
			assert.Empty(t, r.log())
		}
	})
}
