package lease

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/consul-vip/consul-vip/internal/failurelog"
	"github.com/consul-vip/consul-vip/internal/latest"
	"github.com/consul-vip/consul-vip/internal/liveness"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/state"
)

// ErrNodeTaken means that a live instance on another machine has the same name, or that
// Consul knows another live machine by the local agent's node name. Waiting does not help.
var ErrNodeTaken = errors.New("node name is taken")

const sessionName = "consul-vip"

const (
	// watchTurn is how long the watch may take for a query and the pause after a failure,
	// which are 10 s at most.
	watchTurn = 20 * time.Second
	// establishTurn is the same for a try to create a session, with all its requests.
	establishTurn = time.Minute
)

// endTimeout bounds everything a Keeper says to Consul after it was told to stop,
// whether Consul answers or not.
const endTimeout = 1200 * time.Millisecond

// Config says how to hold locks.
type Config struct {
	// Client reaches the local Consul agent. Run closes it.
	Client *consul.Client
	// Prefix is the KV folder of all keys, without slashes at its ends.
	Prefix string
	// Service is the name under which this process registers with the agent.
	Service string
	// Endpoint is where the service can be reached, as the catalog tells others.
	Endpoint consul.Endpoint
	// Node names this instance; empty means the local agent's node name.
	Node string
	// SessionTTL is the session's TTL in Consul, 10 s to 24 h. Without an answered
	// renewal for SessionTTL less [Margin], everything counts as lost.
	SessionTTL time.Duration
	// CheckTTL is how long this process may be silent to the local agent before
	// its session ends. Zero leaves that to the session's TTL.
	CheckTTL time.Duration
	// StopFirst ends the function of a hold before its lock is transferred, unless the lock is Unbound. The record
	// then tells the successor that the address is free, so a handover needs no frames, but the address is away
	// for a write.
	StopFirst bool
	// Version is shown to readers of the records.
	Version string
	Logger  hclog.Logger
	// Loops gets the watch of the keys and the renewal of the session. May be nil.
	Loops *liveness.Loops
	// Renewed is told how long each answered renewal of the session took. It must not
	// block. May be nil.
	Renewed func(took time.Duration)
	// Now is the clock of all deadlines; nil: CLOCK_BOOTTIME. It never goes back.
	Now func() time.Duration
}

// Keeper keeps a session and holds locks under it. Create it with New; Run does
// the work. Its methods are safe for concurrent use.
type Keeper struct {
	cfg    Config
	log    hclog.Logger
	consul *consul.Client
	keys   state.Keys
	acl    *consul.ACLChecker
	now    func() time.Duration // CLOCK_BOOTTIME

	latest     latest.Latest[observed] // set by watch
	session    latest.Latest[*session] // set by keepSessions; nil where there is none
	contenders contenders
	gaps       gaps // in which this process did not run
	answers    gaps // in which the local agent did not answer
	contact    contact
	outage     outage
	reread     latest.Wake  // has the watch read all keys anew
	asked      atomic.Int64 // when askLeader last set reread
	blind      atomic.Int64 // when a query of the watch last failed

	// Owned by keepSessions, which changes them only between two sessions.
	agent      consul.Agent // the local one
	checkID    string       // empty where no check is wanted
	evicted    bool         // no session of a previous process, or of ours, is left
	own        string       // the last session of this process
	registered bool         // the agent may know the service
}

// observed is a State and what it proves. Times are on the Keeper's clock. The
// State is nil before the first answer.
type observed struct {
	*state.State
	sent  time.Duration // when the query was sent
	known time.Duration // when the State was current, if what it shows is news
	// proved is when the latest query was sent that a leader has answered which made sure that it is
	// one: this one, or one whose answer nobody may have looked at yet.
	proved time.Duration
}

// New returns a Keeper that does nothing before Run.
func New(cfg Config) *Keeper {
	k := &Keeper{
		cfg:    cfg,
		log:    cfg.Logger,
		consul: cfg.Client,
		keys:   state.NewKeys(cfg.Prefix),
		reread: latest.NewWake(),
		now:    cfg.Now,
	}
	if k.now == nil {
		k.now = newBootClock().now
	}
	k.contenders.byName, k.contenders.dead, k.contenders.orphans = map[string]*Contender{}, map[string]int{}, map[string]bool{}
	k.acl = consul.NewACLChecker(cfg.Client, cfg.Logger, cfg.Permissions(""))
	return k
}

// State returns the latest State, nil before the first, and a channel that closes at
// Consul's next answer, which may show the same State.
func (k *Keeper) State() (s *state.State, changed <-chan struct{}) {
	v, changed := k.latest.Get()
	return v.State, changed
}

// Node is this instance's name. It is empty as long as the local agent, whose node name it
// is by default, has not answered. If the agent gets another name, it changes between two sessions.
func (k *Keeper) Node() string {
	if k.cfg.Node != "" {
		return k.cfg.Node
	}
	return k.contact.get().Node
}

// Run keeps a session until ctx ends and creates a new one whenever one is lost;
// Hold tells its callers. A Consul that does not answer never ends it. When ctx
// ends it gives the session back and returns nil, at the latest after 1.2 s; cancel
// ctx only after every Hold has returned. The error is ErrNodeTaken or
// consul.ErrDatacenter.
func (k *Keeper) Run(ctx context.Context) error {
	defer k.consul.Close()
	var g errgroup.Group
	watching, stop := context.WithCancel(ctx)
	g.Go(func() error { k.watch(watching); return nil })
	g.Go(func() error { return k.acl.Run(watching) })
	g.Go(func() error {
		defer stop()
		return k.keepSessions(ctx)
	})
	return g.Wait()
}

// watch keeps the latest State up to date with a single blocking query for all
// locks, until ctx ends.
func (k *Keeper) watch(ctx context.Context) {
	failures := failurelog.New(k.log, "watching the locks")
	loop := k.cfg.Loops.Add("watch")
	defer loop.End()
	loop.Turn(watchTurn)
	for a, err := range k.consul.Follow(ctx, k.keys, k.now, k.reread) {
		loop.Turn(watchTurn)
		failures.Record(err)
		k.contact.record(err)
		k.outage.note(err, k.now())
		if err != nil {
			k.blind.Store(int64(k.now()))
			continue
		}
		before, _ := k.latest.Get()
		now, gap := k.look()
		if own, _ := k.session.Get(); own != nil {
			own.settle(before.State, a.State, now)
		}
		// A blocking query is answered when something changes, but after a gap the
		// answer may have waited: here, or in the local agent.
		if k.cfg.CheckTTL > 0 { // otherwise it is not asked often enough
			stood, _ := k.answers.look(now)
			gap = max(gap, stood)
		}
		known := now
		if gap > a.Sent {
			known = a.Sent
		}
		proved := before.proved
		if a.Consistent {
			proved = a.Sent
		}
		k.latest.Set(observed{a.State, a.Sent, known, proved})
		news := a.State.Since(before.State)
		news.All = news.All || a.Consistent // somebody may wait for a proof
		k.contenders.tell(news)
	}
}

func (k *Keeper) keepSessions(ctx context.Context) error {
	var last *session
	defer func() { k.end(last) }()
	for ctx.Err() == nil {
		s, err := k.establish(ctx)
		if s != nil {
			last = s
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		}
		k.session.Set(s)
		k.own = s.id
		err = k.keep(ctx, s)
		k.evicted = false // Consul may keep the session for longer than this process
		k.session.Set(nil)
		if ctx.Err() == nil {
			k.log.Warn("session ended", "session", s.id, "reason", err)
		}
	}
	return nil
}

// Permissions returns those of examples/acl-policy.hcl that this configuration needs on a node of Consul,
// whose name is empty before it is known.
func (c Config) Permissions(node string) []consul.Permission {
	permissions := []consul.Permission{
		{Resource: "key", Access: "write", Segment: state.NewKeys(c.Prefix).Folder()},
		{Resource: "session", Access: "read", Segment: ""},
		{Resource: "session", Access: "write", Segment: node},
		{Resource: "agent", Access: "read", Segment: node},
	}
	if c.CheckTTL > 0 {
		permissions = append(permissions, consul.Permission{Resource: "service", Access: "write", Segment: c.Service})
	}
	return permissions
}

// end removes what the Keeper has written to Consul: the member key first, then
// the session s, if there is one, because only a session without keys ends without
// a trace, then the service.
func (k *Keeper) end(s *session) {
	ctx, cancel := context.WithTimeout(context.Background(), endTimeout)
	defer cancel()
	var errs error
	if s != nil {
		// Writes that hang must not keep the session from being ended.
		first, cancel := context.WithTimeout(ctx, endTimeout/3)
		_, err := k.consul.Commit(first, k.withdraw(s)...)
		cancel()
		if errors.Is(err, consul.ErrConflict) {
			err = nil // it had left before
		}
		errs = errors.Join(err, k.consul.DestroySession(ctx, s.id))
	}
	if k.registered {
		errs = errors.Join(errs, k.consul.Deregister(ctx, k.checkID))
	}
	if errs != nil {
		k.log.Warn("could not clean up in Consul, the session will expire by itself", "error", errs)
	}
}
