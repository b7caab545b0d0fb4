package simulation

const keepsEvidence = "answers for the address break no row of a proof"

// takeoverMutations are mistakes of taking an address over and giving it away.
var takeoverMutations = []mutation{
	{
		"an address is bound without a probe",
		"internal/agent/vip/succession.go",
		"case len(d.probed) == 0 && !f.contested:", "case !f.contested:",
		"two hosts answer", "^(kill|move|pause)$",
	},
	{
		"released is sent before the address is unbound",
		"internal/agent/vip/active.go",
		"	return a.unbind(", "	if handover {\n\t\tv.segment.sendReleased(v.segment.successorMAC(record), peer.Nonce(record))\n\t}\n\treturn a.unbind(",
		"two hosts answer", "move|drain|pause",
	},
	{
		"a lifetime in the kernel is not limited",
		"internal/agent/binding/permit.go",
		"return min(deadMan, held.Remaining()).Truncate(time.Second)", "return held.Remaining().Truncate(time.Second) + time.Hour",
		"beyond every hold deadline", "",
	},
	{
		"the lock is released before the unbind",
		"internal/agent/vip/run.go",
		"	return a.release(ctx, o)\n", "late, cancel := context.WithTimeout(context.Background(), binding.RefreshInterval/4)\ncontext.AfterFunc(late, func() {\ncancel()\n_ = a.binding.Unbind()\n})\na.stopSending()\nreturn o\n",
		"two hosts answer", "",
	},
	{
		"every conflict ends the process",
		"internal/agent/vip/succession.go",
		"how:       contested,", "how:       conflict,",
		"ended because of one address|ended with 5, which no recent fault explains", "",
	},
	{
		"each host takes the whole of max_arp_rate",
		"announcer/internal/pace/share.go",
		"each := usable / max(hosts.Of, sendersPerPort)", "each := usable",
		"has sent more than", "^(kill|crash|move|pause)$",
	},
	{
		"one lost answer is taken for a proof",
		"announcer/path.go",
		"return max(minRounds, ", "return min(1, ",
		"two hosts answer", "^(kill|loss|move|pause)$",
	},
	{
		keepsEvidence,
		"announcer/internal/evidence/suspect.go",
		"s.release = release{}\n\ts.silence = silence{}", "s.silence = silence{}",
		"two hosts answer", "^(kill|pings filtered in a proof|move|pause)$",
	},
	{
		"silence is a proof although no witness answers",
		"announcer/internal/evidence/suspect.go",
		"if at >= s.judge.Expiry {", "if true {",
		"two hosts answer", "^(stall in a proof|move|pause)$",
	},
	{
		"a silence need not outlast the tolerated pause",
		"internal/agent/vip/takeover_prove.go",
		"Pause: ToleratedPause(t.vip.Config()),", "",
		"two hosts answer", "^stall as the lock frees$",
	},
	{
		"a host is its own witness",
		"announcer/witnesses.go",
		"	ws := &witnesses{", "	exclude, watched = func(net.HardwareAddr) bool { return false }, Host{}\n	ws := &witnesses{",
		"is down .* after a dead host", "^(crash|move|pause)$",
	},
	{
		"a host is dead although no witness answers",
		"announcer/hostcheck.go",
		"h.witnesses.lastReply().at, h.witnesses.lastSeen())", "iv.began, iv.began)\nh.witnesses = &witnesses{}",
		"which it could hear|moved because of a short fault", "^(stall of the switch|frames filtered|move|pause)$",
	},
	{
		"a missing ping is a release",
		"announcer/suspect_pings.go",
		"\tg.seen = g.count()", "if g.unanswered {\np.end(errFree)\n}",
		"two hosts answer", "^(pings filtered.*|move|pause)$",
	},
	{
		"a missing ping is a miss that decides",
		"announcer/hostcheck.go",
		"	if iv.usedARP || !pinged {", "	h.config.Fallback = nil\nif false {",
		"which it could hear|moved because of a short fault", "^(pings filtered|move|pause)$",
	},
	{
		"a witness that answers pings vouches for ARP",
		"announcer/hostcheck.go",
		"due, ok := h.judge.Witnessed(h.witnesses.lastReply().at,", "h.witnesses.ping()\ndue, ok := h.judge.Witnessed(h.witnesses.lastSeen(),",
		"which it could hear", "^(ARP policed|move|pause)$",
	},
	{
		"silence is a proof although the address answers pings",
		"announcer/internal/evidence/suspect.go",
		"if at < s.judge.Expiry {", "if false {",
		"two hosts answer", "^(ARP dropped in a proof|move|pause)$",
	},
	{
		"a victim's claim is a stranger's",
		"internal/agent/vip/active.go",
		"	_ = a.confirm(ctx, 0) //", "	return a.yieldTo(claim) //",
		"counts as a stranger", "^(stall of a host|suspend|move|pause)$",
	},
	{
		"the claim of a member is a stranger's",
		"internal/agent/vip/active.go",
		"if certain && !byMember {", "if certain {",
		"which had taken", "^(stall of a host|agent cut off|agent frozen|move|pause)$",
	},
	{
		"any probe is a release",
		"announcer/handover.go",
		"return n != Nonce{} && p.nonce == n && time.Since(at) <= maxAge", "return time.Since(at) <= min(maxAge, maxFrameAge)",
		"two hosts answer", "",
	},
	{
		"an address that was taken is bound unasked",
		"internal/agent/vip/succession.go",
		"func (n *victim) silence() silence {",
		"func renew[T any](p **T) { *p = new(T) }\nfunc (n *victim) silence() silence {\n" +
			"renew(&n.dead.Silent)\nn.dead.Since = time.Now().Add(time.Hour)\nn.dead.Silent.Set(hostwatch.Miss{At: n.dead.Since, Until: n.dead.Since})",
		"from which it was taken", "TestStealConfirmedAfterTheOwnersReturn",
	},
}

// serviceMutations are mistakes of checks, of the fitness that follows from them, and of hooks.
var serviceMutations = []mutation{
	{
		"a service that fails is fit",
		"internal/system/health/health.go",
		"t.next(now, err, time.Now())", "t.next(now, nil, time.Now())",
		"fit|contends for|know of", "service|move|pause",
	},
	{
		"a service is dead while the Consul agent does not answer",
		"internal/system/health/service.go",
		"return fmt.Errorf(\"%w: %w\", errNoResult, err)", "return err",
		"a healthy address has moved", "TestStallOfTheOwnersConsulAgent",
	},
	{
		"a check has no timeout",
		"internal/system/health/health.go",
		"context.WithTimeoutCause(ctx, c.Timeout, ", "context.WithTimeoutCause(ctx, time.Hour, ",
		"fit|contends for|know of", "agent frozen|service dies",
	},
	{
		"one failure is enough although a check bears more",
		"internal/system/health/tally.go",
		"threshold = t.fall", "threshold = 1",
		"moved because of a short fault", "^(service hiccups|move|pause)$",
	},
	{
		"no check ever counts as flapping",
		"internal/system/health/flaps.go",
		"return f.fit.flapping || f.passing.flapping", "return false",
		"whose service is in a crash loop", "^services flap$",
	},
	{
		"a flapping check counts as failed, unless that takes the address down",
		"internal/agent/checks/checks.go",
		"r.Flapping = r.Flapping || state.Flapping",
		"if state.Flapping && v.WhenNoneFit != config.NoneFitRelease {\nstate.Fit, state.Reason = false, \"it flaps\"\n}",
		"is down .* after a failed check", "TestAddressLeavesADeadServiceWhileAllChecksFlap",
	},
	{
		"an address with release ignores flapping",
		"internal/agent/checks/checks.go",
		"r.Flapping || state.Flapping", "r.Flapping || state.Flapping && v.WhenNoneFit != config.NoneFitRelease",
		"whose service is in a crash loop", "TestPreemptWaitsForACrashLoop",
	},
	{
		"only the first of several checks counts",
		"internal/agent/checks/checks.go",
		"for _, name := range v.Require {", "for _, name := range v.Require[:min(len(v.Require), 1)] {",
		"the address has not moved", "TestAddressMovesWhenItsSecondCheckFails",
	},
	{
		"the loop does not hear of a check",
		"internal/agent/checks/checks.go",
		"		s.changed.Set()\n", "",
		"fit|contends for|know of", "service|move|pause",
	},
	{
		"the hooks are told only once whether a service is fit",
		"internal/agent/vip/events.go",
		"case unknown == nil && kind != e.lastFitness:", "case unknown == nil && e.lastFitness == \"\":",
		"the hooks of .* know of", "service|move|pause",
	},
	{
		"a hook that hangs is not killed",
		"internal/agent/hook/work.go",
		"context.WithTimeoutCause(ctx, h.Timeout, errTimeout)", "context.WithTimeoutCause(ctx, time.Hour, errTimeout)",
		"the hooks of .* know|to stop", "move|drain|pause",
	},
	{
		"two hooks of an address run at once",
		"internal/agent/hook/hook.go",
		"			q.working = true\n", "",
		"runs two hooks", "move|drain|pause",
	},
	{
		"the hooks are not told that an address is released",
		"internal/agent/vip/owner.go",
		"	v.events.left(o, end, u)\n", "",
		"the hooks of .* know that it has|acquired .* twice", "move|drain|pause",
	},
}

// reloadMutations are mistakes of taking up another configuration.
var reloadMutations = []mutation{
	{
		"an address that was removed is kept",
		"internal/agent/reload.go",
		"for _, addr := range p.removed {\n		a.end(", "for _, addr := range p.removed[:0] {\n		a.end(",
		"is not configured", "reconfigured|refused|move|pause",
	},
	{
		"an address is contended for after it was removed",
		"internal/agent/loop.go",
		"	s.vip.Close()\n", "",
		"is not configured|is down", "reconfigured|refused|move|pause",
	},
	{
		"an address that comes back while it is released does not start",
		"internal/agent/reload.go",
		"	case s.ending:\n		s.next = &p\n", "	case s.ending:\n",
		"contends for|nil pointer|but the record is of", "reconfigured|refused|move|pause",
	},
	{
		"an address does not start again after it had to be released for a change",
		"internal/agent/loop.go",
		"if s.next != nil {\n		a.start(*s.next)\n	}", "",
		"contends for|nil pointer", "reconfigured|refused|move|pause",
	},
	{
		"the others are not told of a new priority",
		"internal/agent/vip/vip.go",
		"if cfg.Priority != before.Priority || ", "if ",
		"has priority", "reconfigured|refused|move|pause",
	},
	{
		"a changed address keeps its settings",
		"internal/agent/vip/vip.go",
		"	before := v.Config()\n	v.settings.Store(&cfg)\n", "	before := v.Config()\n",
		"has priority|contends for|the hooks of|but the record is of", "reconfigured|refused|move|pause",
	},
	{
		"a change of bind is taken for one of a setting",
		"internal/agent/reload.go",
		"case !sameLink, c.from.Prefix != c.to.Prefix, c.from.Unbound != c.to.Unbound:", "case c.from.Prefix != c.to.Prefix:",
		"answers for", "reconfigured|refused|move|pause",
	},
	{
		"new checks do not start",
		"internal/agent/reload.go",
		"	a.checks.Update(p.cfg)\n", "	if len(a.checks.Status()) == 0 {\n		a.checks.Update(p.cfg)\n	}\n",
		"fit|contends for|know of", "^(checks reconfigured|service dies)$",
	},
	{
		"a changed check goes on as before",
		"internal/agent/checks/checks.go",
		"!ok || !reflect.DeepEqual(cfg, c.cfg)", "!ok || !reflect.DeepEqual(cfg.Name, c.cfg.Name)",
		"fit|contends for|know of", "^(checks reconfigured|service dies)$",
	},
	{
		"the hooks stay as they were",
		"internal/agent/reload.go",
		"	a.hooks.Set(p.cfg.Hooks, p.cfg.VIPs)\n", "	if len(a.slots) == 0 {\n		a.hooks.Set(p.cfg.Hooks, p.cfg.VIPs)\n	}\n",
		"not configured any more", "hooks reconfigured|move|drain",
	},
	{
		"the hooks of an address go with it",
		"internal/agent/hook/hook.go",
		"			r.former[addr] = r.hooks\n", "",
		"the hooks of .* know that it has", "reconfigured|move|pause",
	},
	{
		"a configuration that is refused ends the process",
		"internal/agent/loop.go",
		"case err := <-refused:\n			a.onReloaded(err)", "case err = <-refused:",
		"which no recent fault explains", "refused|move|pause",
	},
	{
		"a configuration that is refused is taken up in part",
		"internal/agent/reload.go",
		"	found, err := a.prepare(p)\n	if err != nil {\n		return err", "	found, err := a.prepare(p)\n	if err != nil {\n		for _, c := range p.changed {\n			a.slots[c.to.Addr()].vip.Change(c.to, a.fitness(&c.to))\n		}\n		return err",
		"has priority", "reconfigured|refused|move|pause",
	},
	{
		"an interface that is back is not found",
		"internal/agent/locate.go",
		"		s.moveTo(to)\n", "		if p.link.Missing == nil {\n			s.moveTo(to)\n		}\n",
		"contends for", "interface deleted|move",
	},
	{
		"a deleted interface ends the process",
		"internal/agent/links.go",
		"if !link.Gone(err) {", "if err != nil {",
		"which no recent fault explains", "interface deleted|move",
	},
	{
		"the end of one address closes the link of the others",
		"internal/agent/links.go",
		"if s.vip.Link() == l || (s.next != nil && s.next.link == l) {", "if s.next != nil && s.next.link == l {",
		"", "reconfigured|refused|move|pause",
	},
	{
		"a reload removes an address that is being released as a leftover",
		"internal/agent/reload.go",
		"if a.slots[v.Addr()] == nil && !v.Unbound &&", "if !v.Unbound &&",
		"clears", "reconfigured|refused|move|pause",
	},
}
