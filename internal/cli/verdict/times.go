package verdict

import (
	"time"

	"github.com/consul-vip/consul-vip/config"
)

// PublishTime is how long the result of a check may take to reach the member key.
const PublishTime = 300 * time.Millisecond

// CheckTime returns how long the required checks may take to decide. Until then the member key may show what was found with the
// previous configuration, and an owner seems fit without any result.
func CheckTime(cfg *config.Config) (longest time.Duration) {
	for _, c := range cfg.Required() {
		earlierRuns := time.Duration(max(c.Rise, c.Fall)-1) * max(c.Interval, c.Timeout)
		longest = max(longest, earlierRuns+c.Timeout+PublishTime)
	}
	return longest
}

// AttachTime returns how long a hook may take to attach an address with bind = false.
func AttachTime(cfg *config.Config) (longest time.Duration) {
	for _, h := range cfg.AttachingHooks() {
		longest = max(longest, h.Timeout)
	}
	return longest
}
