package peer

import "github.com/consul-vip/consul-vip/lease/kv"

// OwnerFailsCheck reports whether the holder of a lock fails a required check, or has no healthy instance of a pool's service.
// An owner that is not fit because it hears no witness, or lacks the subnet, may still serve its clients.
func OwnerFailsCheck(s *kv.State, vip string) bool {
	_, owner := s.Owner(vip)
	return s.UnfitMeans(vip, owner).Kind == kv.NotPassing
}
