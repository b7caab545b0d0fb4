package config

import (
	"cmp"
	"fmt"
	"math/big"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// Range is the addresses from First to Last, both included. They are of one family.
type Range struct{ First, Last netip.Addr }

// String returns the range as a pool may name it.
func (r Range) String() string {
	if r.First == r.Last {
		return r.First.String()
	}
	return r.First.String() + "-" + r.Last.String()
}

// compare is 0 if r contains addr, and otherwise orders r relative to it.
func (r Range) compare(addr netip.Addr) int {
	switch {
	case r.Last.Less(addr):
		return -1
	case addr.Less(r.First):
		return 1
	}
	return 0
}

func byFirst(a, b Range) int { return a.First.Compare(b.First) }

// size returns the number of addresses.
func (r Range) size() *big.Int {
	n := new(big.Int).SetBytes(r.Last.AsSlice())
	return n.Sub(n, new(big.Int).SetBytes(r.First.AsSlice())).Add(n, big.NewInt(1))
}

// tooWide reports whether the range is larger than an IPv4 /16, or reaches beyond one IPv6 /64.
func (r Range) tooWide() bool {
	if r.First.Is4() {
		return r.size().Int64() > 1<<16
	}
	return !netip.PrefixFrom(r.First, 64).Contains(r.Last)
}

const rangeForms = "Use an address, a range such as 10.77.0.100-10.77.0.150, or a block such as fd77::100/120."

// addressRanges accepts addresses, ranges and CIDR blocks, and sorts them.
func addressRanges(texts []string) ([]Range, string) {
	if len(texts) == 0 {
		return nil, "The list is empty. " + rangeForms
	}
	ranges := make([]Range, len(texts))
	for i, text := range texts {
		var complaint string
		ranges[i], complaint = addressRange(strings.TrimSpace(text))
		if complaint != "" {
			return nil, complaint
		}
	}
	slices.SortFunc(ranges, byFirst)
	for i, r := range ranges[1:] {
		if before := ranges[i]; before.compare(r.First) == 0 {
			return nil, fmt.Sprintf("%s and %s overlap.", before, r)
		}
	}
	return ranges, ""
}

func addressRange(s string) (r Range, complaint string) {
	if strings.Contains(s, "/") {
		r, complaint = cidrBlock(s)
	} else {
		r, complaint = firstAndLast(s)
	}
	if complaint != "" {
		return Range{}, complaint
	}
	for _, end := range []netip.Addr{r.First, r.Last} {
		if end.IsLinkLocalUnicast() {
			return Range{}, fmt.Sprintf("%s in %q is a link-local address, which a pool cannot have. Write a vip block for it.", end, s)
		}
		if complaint := unusable(netip.PrefixFrom(end, end.BitLen())); complaint != "" {
			return Range{}, fmt.Sprintf("%s in %q %s", end, s, complaint)
		}
	}
	return r, ""
}

func firstAndLast(s string) (Range, string) {
	from, to, isRange := strings.Cut(s, "-")
	if !isRange {
		to = from
	}
	first, errFirst := netip.ParseAddr(strings.TrimSpace(from))
	last, errLast := netip.ParseAddr(strings.TrimSpace(to))
	switch {
	case errFirst != nil || errLast != nil || strings.Contains(s, "%"):
		return Range{}, notRange(s)
	case first.Is4() != last.Is4():
		return Range{}, fmt.Sprintf("%q mixes IPv4 and IPv6. List a range for each.", s)
	case last.Less(first):
		return Range{}, fmt.Sprintf("%q ends before it begins. Did you mean %q?", s, Range{last, first})
	}
	return Range{first, last}, ""
}

// notRange is the complaint about a text that is no range, with the likely correction.
func notRange(s string) string {
	advice := rangeForms
	if meant := meantRange(s); meant != "" {
		advice = fmt.Sprintf("Did you mean %q?", meant)
	} else if strings.ContainsAny(s, ",;") {
		advice = "Give each address or range its own quotes."
	}
	return cmp.Or(leadingZero(s), fmt.Sprintf("%q is not a range of addresses. %s", s, advice))
}

// twoEnds matches a range with any common separator, and with prefix lengths that do not belong there.
var twoEnds = regexp.MustCompile(`^([[:xdigit:].:]+?)(?:/\d+)?\s*(?:\p{Pd}+|\.\.+|~|to)\s*([[:xdigit:].:]+)(?:/\d+)?$`)

// meantRange returns what s stands for in the notations of other programs, or "".
func meantRange(s string) string {
	block, _ := withoutNetmask(s)
	if network, wild := strings.CutSuffix(s, ".*"); wild {
		block = network + ".0/24"
	}
	if _, err := netip.ParsePrefix(block); err == nil {
		return block
	}
	ends := twoEnds.FindStringSubmatch(s)
	if ends == nil {
		return ""
	}
	first, errFirst := netip.ParseAddr(ends[1])
	last, errLast := netip.ParseAddr(ends[2])
	if errLast != nil {
		last, errLast = netip.ParseAddr(withEnding(ends[1], ends[2]))
	}
	if errFirst != nil || errLast != nil || first.Is4() != last.Is4() || last.Less(first) {
		return ""
	}
	return Range{first, last}.String()
}

// withEnding replaces the last numbers of an address by as many others: 10.0.0.10 and 20 give 10.0.0.20.
func withEnding(addr, ending string) string {
	separator := "."
	if strings.Contains(addr, ":") {
		separator = ":"
	}
	kept := strings.Split(addr, separator)
	replaced := strings.Split(strings.TrimPrefix(ending, separator), separator)
	return strings.Join(append(kept[:max(len(kept)-len(replaced), 0)], replaced...), separator)
}

// cidrBlock refuses an address with its subnet's prefix length, which would give the whole subnet away.
func cidrBlock(s string) (Range, string) {
	p, err := netip.ParsePrefix(s)
	switch {
	case err != nil:
		return Range{}, notRange(s)
	case p != p.Masked():
		return Range{}, fmt.Sprintf("%q is not the beginning of a block. Write %q for the address alone, or %q for the whole block.", s, p.Addr(), p.Masked())
	}
	bytes := p.Addr().AsSlice()
	for bit := p.Bits(); bit < p.Addr().BitLen(); bit++ {
		bytes[bit/8] |= 0x80 >> (bit % 8)
	}
	last, _ := netip.AddrFromSlice(bytes)
	return Range{p.Addr(), last}, ""
}

// Reserved reports whether the address of p is one that no host in the subnet p may have: the network or the
// broadcast address, or the subnet-router anycast address.
func Reserved(p netip.Prefix) bool {
	if p.Addr().Is6() {
		return p.Bits() < 127 && p == p.Masked()
	}
	return reserved(p) != ""
}
