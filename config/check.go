package config

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/consul-vip/consul-vip/internal/lib/setting"
)

// checker turns raw values into checked ones and collects the problems.
type checker struct {
	complete bool            // all files were read and parsed
	env      environment     // what the files leave out
	diags    hcl.Diagnostics // the errors and warnings so far
	read     map[string]bool // the variables that env() has read
	lifetime lifetimeKeys

	shared   map[*hcl.Attribute]any   // the values of keys that several addresses may have; see [once]
	floating map[netip.Addr]hcl.Range // the addresses of the vip blocks
	pooled   Pool                     // the addresses of all pools
	spelling speller

	topCheck     hostCheckKeys // what every address inherits
	topWitnesses []netip.Addr  // the default of every address
	witnessKeys  []witnessKey
}

func newChecker(env environment, read map[string]bool, complete bool) *checker {
	return &checker{complete: complete, env: env, read: read, shared: map[*hcl.Attribute]any{}, floating: map[netip.Addr]hcl.Range{}}
}

// config checks the merged bodies of all files.
func (c *checker) config(body hcl.Body) *Config {
	var raw rawConfig
	raw, c.diags = decode(body)
	c.groups(raw.Groups)
	raw = c.env.complete(raw)
	if len(raw.VIPs) == 0 {
		raw.VIPs = c.env.vips()
	}
	if len(raw.Pools) == 0 {
		raw.Pools = c.env.pools()
	}
	if len(raw.VIPs)+len(raw.Pools) == 0 && c.complete && !c.diags.HasErrors() { // otherwise a block may have been skipped
		c.report("Missing vip block", body.MissingItemRange(),
			`No floating address is defined. Add one, for example: vip "10.77.0.100" {}`)
	}
	cfg := &Config{
		LogLevel:   c.value(raw.LogLevel, defaultLogLevel, logLevel),
		LogJSON:    c.value(raw.LogJSON, false, unchecked[bool]),
		NodeName:   c.value(raw.NodeName, "", nodeName),
		Socket:     c.value(raw.Socket, DefaultSocket, socketPath),
		DataDir:    c.value(raw.DataDir, "", dataDir),
		MaxARPRate: c.value(raw.MaxARPRate, 0, arpRate),
		Consul:     c.single("consul", raw.Consul, rawConsul.at, c.consul),
	}
	c.topCheck = c.single("host_check", raw.HostCheck, rawHostCheck.at, c.topHostCheck)
	cfg.HostCheck = c.topCheck.withDefaults()
	c.topWitnesses = c.witnesses(raw.HostCheck, nil)
	for _, vip := range raw.VIPs {
		cfg.VIPs = append(cfg.VIPs, c.vip(vip, cfg))
	}
	c.distinct(raw.VIPs, cfg.VIPs)
	cfg.Pools = c.pools(raw.Pools, cfg)
	c.pooled = allPools(cfg.Pools)
	c.fixedWitnesses()
	cfg.HTTP = c.http(raw.HTTP)
	c.checks(raw.Checks, raw.settings(), cfg)
	c.hooks(raw.Hooks, cfg)
	c.lifetimes(cfg)
	c.diags = append(c.diags, c.env.unknown()...)
	return cfg
}

func (c *checker) consul(raw rawConsul) Consul {
	raw = c.env.complete(raw, "consul")
	if c.lifetime.checkTTL == nil && isSet(raw.CheckTTL) {
		c.lifetime.checkTTL = raw.CheckTTL
	}
	address := c.value(raw.Address, "", agentAddress)
	if hint := setting.ConsulAddressHint(address); address != "" && hint != "" {
		c.warn("Unusual address", raw.Address.Expr.Range(), strings.ToUpper(hint[:1])+hint[1:]+".")
	}
	return Consul{
		Address:    address,
		TokenFile:  c.value(raw.TokenFile, "", filename),
		Prefix:     c.value(raw.Prefix, DefaultPrefix, keyPrefix),
		Service:    c.value(raw.Service, DefaultService, serviceName),
		SessionTTL: c.value(raw.SessionTTL, DefaultSessionTTL, sessionTTL),
		CheckTTL:   c.value(raw.CheckTTL, DefaultCheckTTL, checkTTL),
	}
}

// vip checks a block, given the top level and the consul block.
func (c *checker) vip(raw rawVIP, top *Config) VIP {
	prefix, complaint := address(raw.Address)
	if complaint != "" {
		c.report("Invalid address", raw.AddressRange, complaint)
	}
	raw = c.env.complete(raw, "vip")
	vip := c.settings(raw, vipDefaults, top)
	vip.Prefix = prefix
	vip.Group = raw.group
	c.linkLocal(raw, &vip)
	return vip
}

// settings checks the keys that a vip block and a pool have in common, completed from the environment.
func (c *checker) settings(raw rawVIP, def defaults, top *Config) VIP {
	vip := VIP{
		Unbound:      !c.value(raw.Bind, true, unchecked[bool]),
		Interface:    c.value(raw.Interface, "", interfaceName),
		Priority:     c.once(raw.Priority, DefaultPriority, priority),
		OnConflict:   c.value(raw.OnConflict, def.onConflict, choice(ConflictExit, ConflictQuit, ConflictContend, ConflictDefend, ConflictLog)),
		OnLoss:       c.value(raw.OnLoss, def.onLoss, choice(LossExit, LossContend)),
		Takeover:     c.value(raw.Takeover, defaultTakeover, choice(TakeoverProbe, TakeoverStrict)),
		PreemptDelay: c.preemptDelay(raw),
		DeadMan:      c.value(raw.DeadMan, defaultDeadMan(top.Consul), deadMan(top.Consul.SessionTTL)),
		Require:      c.once(raw.Require, nil, checkNames),
		WhenNoneFit:  c.once(raw.WhenNoneFit, def.whenNoneFit, choice(NoneFitKeep, NoneFitRelease)),
		Announce:     c.single("announce", raw.Announce, rawAnnounce.at, c.announce),
		HostCheck:    c.single("host_check", raw.HostCheck, rawHostCheck.at, c.hostCheck(c.topCheck)).withDefaults(),
	}
	vip.ResetConnections = c.value(raw.Reset, false, unchecked[bool])
	if !isSet(raw.Require) && def != poolDefaults {
		c.needless("It has no effect without require.", raw.WhenNoneFit)
	}
	c.outage(raw, &vip)
	vip.Witnesses = c.witnesses(raw.HostCheck, c.topWitnesses)
	c.lifetime.deadMan = append(c.lifetime.deadMan, raw.DeadMan)
	switch {
	case vip.Unbound:
		vip.Interface = ""
		vip.HostCheck.Misses = 0
		vip.Witnesses = nil
		if !isSet(raw.DeadMan) {
			vip.DeadMan = DefaultDeadMan
		}
		c.unbound(raw)
	case vip.Takeover == TakeoverStrict:
		vip.HostCheck.Misses = 0
		c.strictHostCheck(raw)
	}
	c.notLoopback(raw, &vip)
	return vip
}

// unbound warns of keys and blocks that have no effect on an address that is not bound.
func (c *checker) unbound(raw rawVIP) {
	why := fmt.Sprintf("With bind = false%s nothing is bound or sent on the network.", byVariable(raw.Bind))
	c.needless(why, raw.Interface, raw.OnConflict, raw.Takeover, raw.DeadMan, raw.Reset)
	for _, block := range raw.Announce {
		c.warn("Needless block", block.Range, why+" Remove the block.")
	}
	for _, block := range raw.HostCheck {
		c.warn("Needless block", block.Range, why+" Remove the block.")
	}
}

// strictHostCheck warns of a host_check block that has no effect.
func (c *checker) strictHostCheck(raw rawVIP) {
	if len(raw.HostCheck) > 0 {
		c.warn("Needless host_check block", raw.HostCheck[0].Range, fmt.Sprintf(`With takeover = "strict"%s there is no host check: `+
			"the address stays with its owner until the owner's session has expired. Remove the block.", byVariable(raw.Takeover)))
	}
}

// preemptDelay returns 0 unless preempt is set. It checks the delay in any case.
func (c *checker) preemptDelay(raw rawVIP) time.Duration {
	delay := c.once(raw.PreemptDelay, DefaultPreemptDelay, preemptDelay)
	if !isSet(raw.Preempt) {
		c.needless("It has no effect without preempt = true.", raw.PreemptDelay)
	}
	if !c.once(raw.Preempt, false, unchecked[bool]) {
		return 0
	}
	return delay
}

func (c *checker) announce(raw rawAnnounce) Announce {
	raw = c.env.complete(raw, "vip", "announce")
	interval := c.value(raw.Interval, defaultInterval, interval)
	return Announce{
		Interval: interval,
		Jitter:   c.value(raw.Jitter, interval/10, jitter(interval)),
	}
}

// distinct reports each repeated address, also if it is written differently.
func (c *checker) distinct(raw []rawVIP, vips []VIP) {
	for i, vip := range vips {
		if !vip.Addr().IsValid() {
			continue
		}
		at := raw[i].AddressRange
		if before, ok := c.floating[vip.Addr()]; ok {
			c.report("Duplicate address", at,
				fmt.Sprintf("%s is already defined at %s.%s", vip.Addr(), position(before), duplicateAdvice(vip.Addr())))
			continue
		}
		c.floating[vip.Addr()] = at
	}
}

// isFloating reports whether a vip block has the address, however a URL or a listener writes it.
func (c *checker) isFloating(addr netip.Addr) bool {
	_, floating := c.floating[addr.Unmap().WithZone("")]
	return floating
}

// single checks all blocks of a kind that is allowed once, reports the repeated ones,
// and returns the values of the first. If there is none, it returns the defaults, which
// check makes of an empty block.
func (c *checker) single[R, V any](kind string, blocks []R, at func(R) hcl.Range, check func(R) V) V {
	if len(blocks) == 0 {
		var empty R
		return check(empty)
	}
	v := check(blocks[0])
	for _, block := range blocks[1:] {
		c.report(fmt.Sprintf("Duplicate %s block", kind), at(block),
			fmt.Sprintf("Only one %s block is allowed here. The first is at %s.", kind, position(at(blocks[0]))))
		check(block)
	}
	return v
}

// byVariable names the variable that an attribute comes from, if it does.
func byVariable(a *hcl.Attribute) string {
	if !isVariable(a.NameRange) {
		return ""
	}
	return " (set by " + a.NameRange.Filename + ")"
}

// report adds an error.
func (c *checker) report(summary string, at hcl.Range, detail string) {
	c.diags = append(c.diags, &hcl.Diagnostic{Severity: hcl.DiagError, Summary: summary, Detail: detail, Subject: &at})
}
