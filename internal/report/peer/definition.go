package peer

import (
	"math/big"
	"net/netip"
	"slices"
	"strings"
)

// Pool is a pool as a member defines it.
type Pool struct {
	Name      string   `json:"name"`
	Addresses []string `json:"addresses"` // addresses, and ranges as FIRST-LAST
}

// Equal reports whether both are the same definition.
func (p Pool) Equal(o Pool) bool { return p.Name == o.Name && slices.Equal(p.Addresses, o.Addresses) }

// Contains reports whether an address is in the pool.
func (p Pool) Contains(addr netip.Addr) bool {
	return slices.ContainsFunc(p.Addresses, func(text string) bool {
		first, last, ok := parseRange(text)
		return ok && !addr.Less(first) && !last.Less(addr)
	})
}

// Size returns the number of addresses, which for IPv6 may exceed 64 bits.
func (p Pool) Size() *big.Int {
	size := new(big.Int)
	for _, text := range p.Addresses {
		if first, last, ok := parseRange(text); ok {
			size.Add(size, new(big.Int).SetBytes(last.AsSlice())).Sub(size, new(big.Int).SetBytes(first.AsSlice())).Add(size, big.NewInt(1))
		}
	}
	return size
}

func parseRange(text string) (first, last netip.Addr, ok bool) {
	from, to, isRange := strings.Cut(text, "-")
	first, _ = netip.ParseAddr(from)
	last = first
	if isRange {
		last, _ = netip.ParseAddr(to)
	}
	return first, last, first.IsValid() && first.BitLen() == last.BitLen() && !last.Less(first)
}
