package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
)

// maxWitnesses limits a list, because the agents probe each station in it.
const maxWitnesses = 8

// witnessKey is a key witnesses with its value.
type witnessKey struct {
	at    hcl.Range
	addrs []netip.Addr
}

// witnesses returns the witnesses of a host_check block, or def if it has no such key.
func (c *checker) witnesses(blocks []rawHostCheck, def []netip.Addr) []netip.Addr {
	if len(blocks) == 0 || !isSet(blocks[0].Witnesses) {
		return def
	}
	addrs := c.value(blocks[0].Witnesses, nil, stations)
	c.witnessKeys = append(c.witnessKeys, witnessKey{blocks[0].Witnesses.Expr.Range(), addrs})
	return addrs
}

// fixedWitnesses reports each witness that may float, and so may be on the very host that asks it.
func (c *checker) fixedWitnesses() {
	for _, key := range c.witnessKeys {
		for _, addr := range key.addrs {
			if c.isFloating(addr) || c.pooled.contains(addr) {
				c.report("Invalid witnesses", key.at,
					fmt.Sprintf("%s is a floating address, or in a pool. Name a station that is always there, such as a switch.", addr))
			}
		}
	}
}

// stations accepts the addresses of other machines, each once.
func stations(texts []string) (addrs []netip.Addr, complaint string) {
	if len(texts) > maxWitnesses {
		return nil, fmt.Sprintf("The list has %d addresses, but the limit is %d.", len(texts), maxWitnesses)
	}
	for _, text := range texts {
		if strings.ContainsAny(strings.TrimSpace(text), "/%,; ") {
			return nil, fmt.Sprintf("%q is not a single address. Give each address its own quotes, without a prefix length or a zone.", text)
		}
		prefix, complaint := address(text)
		switch {
		case complaint != "":
			return nil, complaint
		case slices.Contains(addrs, prefix.Addr()):
			return nil, fmt.Sprintf("%q is listed twice.", text)
		}
		addrs = append(addrs, prefix.Addr())
	}
	return addrs, ""
}
