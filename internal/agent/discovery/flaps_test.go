package discovery

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestAServiceFlapsLikeACheck(t *testing.T) {
	warning := instance("web", Healthy, a)
	warning.Warning, warning.Detail = true, "busy"
	for name, ailing := range map[string][]Instance{"critical": {instance("web", Unhealthy, a)}, "warning": {warning}, "deregistered": nil} {
		t.Run(name, func(t *testing.T) {
			h, steady := newHost(t), instance("api", Healthy, b)
			flapsAfter := func(d time.Duration) bool {
				h.after(d, instance("web", Healthy, a), steady)
				assert.False(t, h.Grants[1].Flapping, "another service")
				return h.Grants[0].Flapping
			}
			for range 3 {
				assert.False(t, flapsAfter(5*time.Second))
				h.after(5*time.Second, append(ailing, steady)...)
			}
			assert.True(t, flapsAfter(5*time.Second), "the seventh change")
			assert.True(t, flapsAfter(59*time.Second))
			assert.False(t, flapsAfter(time.Second))
		})
	}
}

func TestAGroupFlapsAsAWhole(t *testing.T) {
	h, both := newHost(t), instance("web", Healthy, a, b)
	for _, health := range []Health{Healthy, Unhealthy, Healthy, Unhealthy, Healthy, Unhealthy, Healthy} {
		one := instance("web", health, a)
		one.ID, one.Port = "web-2", 81
		h.after(time.Second, both, one)
	}
	assert.True(t, h.Grants[0].Flapping)
	assert.True(t, h.Grants[1].Flapping)
}

func TestFlapsOfAServiceThatHasLeftAreForgotten(t *testing.T) {
	h := newHost(t)
	h.after(0, instance("web", Healthy, a))
	h.after(time.Second)
	h.after(time.Minute)
	assert.Empty(t, h.flaps)
}
