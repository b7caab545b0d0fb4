package peer

import (
	"strings"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// A member says only in words why it is not fit.
const (
	failedCheck      = "check "                     // begins the reason of a required check
	unhealthyService = "its service is not healthy" // begins that of a pool's service
	noResult         = "has not run yet"            // ends either one while the result is not known
)

// OwnerFailsCheck reports whether the holder of a lock fails a required check, or has no healthy instance of a pool's service.
// An owner that is not fit because it hears no witness, or lacks the subnet, may still serve its clients.
func OwnerFailsCheck(s *kv.State, vip string) bool {
	_, owner := s.Owner(vip)
	reason := s.WhyUnfit(vip, owner)
	return (strings.HasPrefix(reason, failedCheck) || strings.HasPrefix(reason, unhealthyService)) && !strings.HasSuffix(reason, noResult)
}
