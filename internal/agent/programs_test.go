package agent

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease"
)

var errNoProgram = errors.New("notify is not in PATH")

// notifyHook returns a hook block with further keys.
func notifyHook(name, keys string) string {
	return "hook \"" + name + "\" {\non = [\"acquired\"]\ncommand = [\"notify\"]\n" + keys + "\n}\n"
}

func (h *fakeHost) brokenHooks() []lease.BrokenHook {
	hooks, _ := h.broken.Get()
	return hooks
}

func TestBrokenHooksHaveTheirAddresses(t *testing.T) {
	hooks := notifyHook("all", "") + notifyHook("one", `vips = ["10.0.0.1"]`) + notifyHook("group", `groups = ["pair"]`) + notifyHook("sound", "")
	cfg := fixture.Config(t, hooks+`group "pair" {
		vip "10.0.0.2" {}
		vip "10.0.0.3" {}
	}`, "10.0.0.1")
	broken := brokenHooks(cfg, func(h config.Hook) error {
		if h.Name == "sound" {
			return nil
		}
		return errNoProgram
	})
	assert.Equal(t, []lease.BrokenHook{
		{Name: "all", Reason: errNoProgram.Error()},
		{Name: "one", Reason: errNoProgram.Error(), Locks: []string{"10.0.0.1"}},
		{Name: "group", Reason: errNoProgram.Error(), Locks: []string{"10.0.0.2", "10.0.0.3"}},
	}, broken)
}

func TestBrokenHookFollowsProgramAndReload(t *testing.T) {
	var installed atomic.Bool
	var atFirstKey []lease.BrokenHook
	prepare := func(h *fakeHost) {
		h.onRun = func() { atFirstKey = h.brokenHooks() }
		h.verify = func(config.Hook) error {
			time.Sleep(time.Millisecond)
			if installed.Load() {
				return nil
			}
			return errNoProgram
		}
	}
	runFakeHost(t, fixture.Config(t, notifyHook("mail", ""), "10.0.0.1"), prepare, func(h *fakeHost) {
		synctest.Sleep(time.Second)
		want := []lease.BrokenHook{{Name: "mail", Reason: errNoProgram.Error()}}
		assert.Equal(t, want, atFirstKey)
		installed.Store(true)
		synctest.Sleep(examineInterval)
		assert.Empty(t, h.brokenHooks(), "the program has arrived")
		installed.Store(false)
		synctest.Sleep(examineInterval)
		assert.Equal(t, want, h.brokenHooks(), "the program has gone")
		h.reload <- fixture.Config(t, "", "10.0.0.1")
		synctest.Wait()
		assert.Empty(t, h.brokenHooks(), "the hook has gone")
	})
}

func TestHangingFileSystemDelaysNeitherStartNorStop(t *testing.T) {
	var answers chan struct{}
	prepare := func(h *fakeHost) {
		answers = make(chan struct{})
		h.verify = func(config.Hook) error { <-answers; return nil }
	}
	runFakeHost(t, fixture.Config(t, notifyHook("mail", ""), "10.0.0.1"), prepare, func(h *fakeHost) {
		defer close(answers)
		synctest.Sleep(2 * examinePatience)
		assert.Contains(t, h.recorded(), "contend for 10.0.0.1")
		h.stop(errTest)
		synctest.Wait()
		assert.NotEmpty(t, h.result, "the agent has not ended")
	})
}
