package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/util/uptime"
)

// Decider is a backend that decides each access to a virtual host and its resources.
type Decider interface {
	// Allows reports whether an access is allowed. It must return within a bounded time.
	Allows(ctx context.Context, q Question) (bool, error)
}

// Question is an access that a Decider decides. Its values use RabbitMQ's terms.
type Question struct {
	User     string
	Tags     string // separated by spaces
	ClientID string // of an MQTT client
	VHost    string
	IP       string // only for a virtual host

	Resource   string // "queue", "exchange" or "topic"; empty for a virtual host
	Name       string
	Permission string // "configure", "write" or "read"
	RoutingKey string // only for a topic
}

// size estimates the memory that a cached decision uses.
func (q *Question) size() int {
	return 384 + len(q.User) + len(q.Tags) + len(q.ClientID) + len(q.VHost) + len(q.Name) + len(q.RoutingKey)
}

const (
	// sharedBytesMax limits each of the two generations of a node's decisions.
	sharedBytesMax = 16 << 20
	// questionsMax limits the questions that wait for the Decider. Background refreshes may use only refreshesMax
	// of them, so that they leave room for clients that wait.
	questionsMax, refreshesMax = 16384, 1024
	// refreshDelay is the minimum time between two refreshes of a decision that have failed.
	refreshDelay = time.Second
	// uncachedRefresh is the age at which a client's decisions are refreshed if they are not shared.
	uncachedRefresh = 15 * time.Second
	// reuseMax is how long a client can continue to use a decision after it has expired.
	reuseMax = 5 * time.Minute
)

// ErrUndecided is wrapped by the error for an access that the Decider has failed to decide.
var ErrUndecided = errors.New("the authorization backend is unavailable")

// DecisionCache shares the decisions of a Decider among the clients of a node. It is safe for concurrent use.
type DecisionCache struct {
	backend Decider
	ttl     time.Duration
	stale   time.Duration // the age at which a client's decision is refreshed
	log     *slog.Logger
	failing atomic.Bool // the last call failed
	health  backendHealth
	running *callGroup

	mu       sync.Mutex
	answers  generations[*answer]
	inFlight int
	refresh  int // how many of those are background refreshes
}

// NewDecisionCache returns a cache whose decisions expire after ttl. If that is 0, each client asks for its own.
func NewDecisionCache(backend Decider, ttl time.Duration) *DecisionCache {
	return &DecisionCache{backend: backend, ttl: ttl, stale: cmp.Or(ttl, uncachedRefresh), log: slog.New(slog.DiscardHandler),
		answers: generations[*answer]{limit: sharedBytesMax}, running: newCallGroup()}
}

// answer is the result of one call of the Decider. Its other fields are valid once finished is set.
type answer struct {
	done     chan struct{}
	finished atomic.Bool
	allowed  bool
	err      error
	at       time.Time // when it finished
}

func (a *answer) decided() bool { return a.finished.Load() && a.err == nil }

func (a *answer) failed() bool { return a.finished.Load() && a.err != nil }

// lookup returns an answer that is unexpired or in progress, and calls the Decider if there is none. It does not
// block. For a background refresh, it returns nil if too many are in progress.
func (c *DecisionCache) lookup(q Question, background bool) *answer {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch a := c.answers.get(q); {
	case a == nil:
	case !a.finished.Load(), a.err == nil && c.age(a) < c.ttl, a.err != nil && background && c.age(a) < refreshDelay:
		return a
	}
	if background && c.refresh >= refreshesMax {
		return nil
	}
	a := &answer{done: make(chan struct{})}
	if c.inFlight >= questionsMax {
		c.finish(a, false, fmt.Errorf("more than %d requests are waiting", questionsMax))
		return a
	}
	q = q.clone()
	if !c.running.start(func(ctx context.Context) { c.ask(ctx, q, a, background) }) {
		c.finish(a, false, errGateClosed)
		return a
	}
	c.answers.put(q, a)
	c.count(background, 1)
	return a
}

// ask calls the Decider, and logs when it fails and when it recovers.
func (c *DecisionCache) ask(ctx context.Context, q Question, a *answer, background bool) {
	allowed, err := c.backend.Allows(ctx, q)
	c.health.recordCall(err)
	if wasFailing := c.failing.Swap(err != nil); err != nil && !wasFailing && ctx.Err() == nil {
		c.log.Warn("authorization backend is unavailable", "err", err)
	} else if wasFailing && err == nil {
		c.log.Info("authorization backend is available again")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count(background, -1)
	c.finish(a, allowed, err)
}

// forgetUsers removes the decisions about some users, including those that are in progress.
func (c *DecisionCache) forgetUsers(selected func(user string) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, answers := range []map[Question]*answer{c.answers.young, c.answers.old} {
		maps.DeleteFunc(answers, func(q Question, _ *answer) bool { return selected(q.User) })
	}
}

func (c *DecisionCache) age(a *answer) time.Duration { return uptime.Since(a.at) }

func (c *DecisionCache) count(background bool, n int) {
	if c.inFlight += n; background {
		c.refresh += n
	}
}

func (c *DecisionCache) finish(a *answer, allowed bool, err error) {
	if a.allowed, a.at = allowed && err == nil, uptime.Now(); err != nil {
		a.err = &core.Error{Op: "authorize", Kind: core.Unavailable, Err: fmt.Errorf("%w: %w", ErrUndecided, err)}
	}
	a.finished.Store(true)
	close(a.done)
}

// generations is a map of limited size. It keeps at least the most recently used limit bytes, and at most twice that.
type generations[V comparable] struct {
	young, old   map[Question]V
	bytes, limit int // of young
}

func (g *generations[V]) get(q Question) V {
	v, found := g.young[q]
	if !found {
		if v, found = g.old[q]; found {
			g.put(q.clone(), v)
		}
	}
	return v
}

func (g *generations[V]) put(q Question, v V) {
	if _, found := g.young[q]; !found {
		if g.young == nil || g.bytes >= g.limit {
			g.young, g.old, g.bytes = map[Question]V{}, g.young, 0
		}
		g.bytes += q.size()
	}
	g.young[q] = v
}
