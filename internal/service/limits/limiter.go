package limits

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/auth"
	"trine/internal/service/monitor"
)

// UsagePath is where a node serves Limiter.LocalUsage to the other nodes.
const UsagePath = "/api/trine/v1/limits/local"

const (
	measureInterval = time.Second
	measureTimeout  = 2 * time.Second
)

// Usage is what the tenants with limits use on one node, or on several.
type Usage struct {
	Bytes       map[string]int64 `json:"bytes,omitempty"`       // in the queues and partitions that it leads, by tenant.String
	Connections map[string]int64 `json:"connections,omitempty"` // of Kafka and RocketMQ clients, by user
}

// Limiter enforces limits on one node. It is safe for concurrent use. A nil Limiter limits nothing.
type Limiter struct {
	core  front.Core
	gate  *auth.Gate
	nodes *auth.Nodes

	full atomic.Pointer[map[core.StreamID]error] // nil while no tenant is at its limit

	accounts atomic.Pointer[accounts]

	mu          sync.Mutex
	connections map[string]int64 // on this node, of all users
	bytes       map[string]int64 // on this node
	remote      Usage
}

// New returns a Limiter, which measures nothing until Run is called.
func New(c front.Core, gate *auth.Gate, call auth.Call) *Limiter {
	return &Limiter{core: c, gate: gate, nodes: auth.NewNodes(c.Cluster(), call), connections: map[string]int64{}}
}

// CheckWrite returns an error of the kind core.Full if a client's new message for a stream must be refused. It is cheap
// enough for each message.
func (l *Limiter) CheckWrite(id core.StreamID) error {
	if l == nil {
		return nil
	}
	if full := l.full.Load(); full != nil {
		return (*full)[id]
	}
	return nil
}

// Connect counts a Kafka or RocketMQ connection of a local user until release is called, or returns an error if the
// user has too many.
func (l *Limiter) Connect(user string) (release func(), err error) {
	if l == nil {
		return func() {}, nil
	}
	limit, set := l.connectionLimit(user)
	l.mu.Lock()
	defer l.mu.Unlock()
	if set && l.connections[user]+l.remote.Connections[user] >= limit {
		return nil, core.Fail("connect", core.Full, "user %q has reached its limit of %d connections (%s)", user, limit, auth.ConnectionsMax)
	}
	l.connections[user]++
	return sync.OnceFunc(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.connections[user]--; l.connections[user] == 0 {
			delete(l.connections, user)
		}
	}), nil
}

func (l *Limiter) connectionLimit(user string) (int64, bool) {
	account, _ := l.gate.Account(user)
	n, set := account.Limits[auth.ConnectionsMax]
	return int64(n), set && n >= 0
}

// accounts are the users of a snapshot that have limits.
type accounts struct {
	snapshot *auth.Snapshot
	limited  []auth.Account
}

func (l *Limiter) limitedAccounts() []auth.Account {
	known, snapshot := l.accounts.Load(), l.gate.Snapshot()
	if known == nil || known.snapshot != snapshot {
		known = &accounts{snapshot, slices.DeleteFunc(snapshot.Accounts(), func(a auth.Account) bool { return len(a.Limits) == 0 })}
		l.accounts.Store(known)
	}
	return known.limited
}

// LocalUsage returns this node's part of the usage.
func (l *Limiter) LocalUsage() Usage {
	l.mu.Lock()
	u := Usage{l.bytes, maps.Clone(l.connections)}
	l.mu.Unlock()
	maps.DeleteFunc(u.Connections, func(user string, _ int64) bool {
		_, set := l.connectionLimit(user)
		return !set
	})
	return u
}

// Run measures the usage until ctx ends.
func (l *Limiter) Run(ctx context.Context) {
	ticker := time.NewTicker(measureInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			l.measure(ctx)
		}
	}
}

// measure updates the usage and the set of full streams. A node that does not respond counts as unused, because its
// clients and leaderships soon move to the others.
func (l *Limiter) measure(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	cluster := l.core.Cluster()
	streams := map[*tenant][]*core.Stream{}
	for _, t := range append(readTenants(cluster, VHost), readTenants(cluster, Topics)...) {
		if _, set := t.limit(MaxBytes); set {
			streams[&t] = t.streams(l.core.Streams())
		}
	}
	bytes, err := l.measureBytes(ctx, streams)
	if err != nil {
		return
	}
	remote := Usage{map[string]int64{}, map[string]int64{}}
	if len(streams) > 0 || len(l.limitedAccounts()) > 0 {
		parts, _ := monitor.Gather[Usage](ctx, cluster, l.nodes, UsagePath)
		for _, part := range parts {
			add(remote.Bytes, part.V.Bytes)
			add(remote.Connections, part.V.Connections)
		}
	}
	l.mu.Lock()
	l.bytes, l.remote = bytes, remote
	l.mu.Unlock()
	full := map[core.StreamID]error{}
	for t, own := range streams {
		if limit, _ := t.limit(MaxBytes); bytes[t.String()]+remote.Bytes[t.String()] >= limit {
			err := core.Fail("publish", core.Full, "the limit of %d bytes for the %s is reached (%s)", limit, t, MaxBytes)
			for _, s := range own {
				full[s.ID] = err
			}
		}
	}
	if len(full) == 0 {
		l.full.Store(nil)
	} else {
		l.full.Store(&full)
	}
}

func add(total, part map[string]int64) {
	for name, n := range part {
		total[name] += n
	}
}

// measureBytes returns the size of each tenant's streams that this node leads.
func (l *Limiter) measureBytes(ctx context.Context, streams map[*tenant][]*core.Stream) (map[string]int64, error) {
	if len(streams) == 0 {
		return nil, nil
	}
	result := make(chan []core.Figures, 1)
	l.core.Log().Figures(func(all []core.Figures) { result <- all })
	sizes, total := map[core.StreamID]int64{}, map[string]int64{}
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case all := <-result:
		for i := range all {
			sizes[all[i].Stream] = size(&all[i])
		}
	}
	for t, own := range streams {
		var sum int64
		for _, s := range own {
			sum += sizes[s.ID]
		}
		total[t.String()] = sum
	}
	return total, nil
}

// size returns the bytes that count toward a limit. A queue's consumed messages do not, even if their space is not yet
// reclaimed, because the tenant could do nothing about them. A partition counts with its files, unless it is empty.
func size(f *core.Figures) int64 {
	switch {
	case f.Queue:
		return f.Unsettled
	case f.Committed <= f.Start:
		return 0
	}
	return f.Bytes
}
