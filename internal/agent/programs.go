package agent

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/lease"
)

const (
	// examineInterval is how soon the member key shows that a hook's program has come or gone. A look costs a few system calls.
	examineInterval = 5 * time.Second
	// examinePatience is how long anybody waits for a look. A file system that hangs must not keep the agent from starting.
	examinePatience = time.Second
)

// hookPrograms finds the hooks whose programs cannot run, and tells the member. It is safe for concurrent use.
type hookPrograms struct {
	verify  func(config.Hook) error // see Options.VerifyHook
	publish func([]lease.BrokenHook)

	wanted   latest.Latest[*config.Config]
	examined latest.Latest[*config.Config] // the configuration of the latest look
	broken   latest.Latest[[]lease.BrokenHook]
}

// start begins to follow cfg, and waits for the first look. Call it before the member runs, so that its first key is right.
func (p *hookPrograms) start(ctx context.Context, cfg *config.Config, b *background) {
	if p.verify == nil {
		return
	}
	p.follow(cfg)
	go p.run(b.ctx) // not joined: a program's file system may hang
	p.await(ctx)
}

// follow replaces the configuration. It does not block.
func (p *hookPrograms) follow(cfg *config.Config) { p.wanted.Set(cfg) }

// await returns when the member knows about the hooks of the latest configuration, or after examinePatience.
func (p *hookPrograms) await(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, examinePatience)
	defer cancel()
	for p.verify != nil && ctx.Err() == nil {
		examined, changed := p.examined.Get()
		if wanted, _ := p.wanted.Get(); examined == wanted {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// reasons returns why each hook cannot run, by its name, whichever addresses the host can take.
func (p *hookPrograms) reasons() map[string]string {
	broken, _ := p.broken.Get()
	reasons := map[string]string{}
	for _, h := range broken {
		reasons[h.Name] = h.Reason
	}
	return reasons
}

func (p *hookPrograms) run(ctx context.Context) {
	for ctx.Err() == nil {
		cfg, changed := p.wanted.Get()
		published, _ := p.broken.Get()
		if broken := brokenHooks(cfg, p.verify); !reflect.DeepEqual(broken, published) {
			p.publish(broken)
			p.broken.Set(broken)
		}
		p.examined.Set(cfg)
		var again <-chan time.Time
		if len(cfg.Hooks) > 0 {
			again = time.After(examineInterval)
		}
		select {
		case <-changed:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// brokenHooks returns the hooks that verify refuses, each with the addresses for which it runs.
func brokenHooks(cfg *config.Config, verify func(config.Hook) error) (broken []lease.BrokenHook) {
	for _, h := range cfg.Hooks {
		err := verify(h)
		if err == nil {
			continue
		}
		b := lease.BrokenHook{Name: h.Name, Reason: err.Error()}
		for _, addr := range h.VIPs {
			b.Locks = append(b.Locks, addr.String())
		}
		for _, v := range cfg.VIPs {
			if slices.Contains(h.Groups, v.Group) {
				b.Locks = append(b.Locks, v.Addr().String())
			}
		}
		broken = append(broken, b)
	}
	return broken
}
