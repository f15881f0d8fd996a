package limits

import (
	"cmp"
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
	Rates       map[string]int64 `json:"rates,omitempty"`       // in bytes per second on the busiest node, by tenant.String
}

// Limiter enforces limits on one node. It is safe for concurrent use. A nil Limiter limits nothing.
type Limiter struct {
	core  front.Core
	gate  *auth.Gate
	nodes *auth.Nodes

	rules  atomic.Pointer[map[core.StreamID]rule] // nil while no writes are limited
	meters map[string]*meter                      // by tenant.String; only measure uses it

	accounts atomic.Pointer[accounts]

	mu           sync.Mutex
	connections  map[string]int64 // on this node, of all users
	bytes, rates map[string]int64 // on this node
	delayed      map[delayedWrite]int64
	remote       Usage
}

// New returns a Limiter, which measures nothing until Run is called.
func New(c front.Core, gate *auth.Gate, call auth.Call) *Limiter {
	return &Limiter{core: c, gate: gate, nodes: auth.NewNodes(c.Cluster(), call), connections: map[string]int64{},
		delayed: map[delayedWrite]int64{}}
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
	u := Usage{l.bytes, maps.Clone(l.connections), l.rates}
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

// measure updates the usage and the rules. A node that does not respond counts as unused, because its clients and
// leaderships soon move to the others.
func (l *Limiter) measure(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	cluster := l.core.Cluster()
	streams := map[*tenant][]*core.Stream{}
	for _, t := range append(readTenants(cluster, VHost), readTenants(cluster, Topics)...) {
		_, stores := t.limit(MaxBytes)
		_, paces := t.limit(MaxPublishRate)
		if stores || paces {
			streams[&t] = append(t.streams(l.core.Streams()), t.delayStores(l.core.Streams())...)
		}
	}
	bytes, err := l.measureBytes(ctx, streams)
	if err != nil {
		return
	}
	remote := Usage{map[string]int64{}, map[string]int64{}, map[string]int64{}}
	if len(streams) > 0 || len(l.limitedAccounts()) > 0 {
		parts, _ := monitor.Gather[Usage](ctx, cluster, l.nodes, UsagePath)
		for _, part := range parts {
			add(remote.Bytes, part.V.Bytes)
			add(remote.Connections, part.V.Connections)
			for name, rate := range part.V.Rates {
				remote.Rates[name] = max(remote.Rates[name], rate)
			}
		}
	}
	rates := map[string]int64{}
	for name, m := range l.meters {
		rates[name] = m.take()
	}
	l.mu.Lock()
	l.bytes, l.rates, l.remote = bytes, rates, remote
	l.mu.Unlock()
	l.updateRules(streams, bytes, remote.Bytes)
}

// updateRules replaces the rules, given the bytes that each tenant stores on this node and on the others.
func (l *Limiter) updateRules(streams map[*tenant][]*core.Stream, local, remote map[string]int64) {
	rules, meters := map[core.StreamID]rule{}, map[string]*meter{}
	for t, own := range streams {
		name := t.String()
		var full error
		limit, counted := t.limit(MaxBytes)
		stored := local[name] + remote[name]
		if counted && stored >= limit {
			full = core.Fail("publish", core.Full, "the limit of %d bytes for the %s is reached (%s)", limit, t, MaxBytes)
		}
		if rate, _ := t.limit(MaxPublishRate); rate > 0 {
			meters[name] = l.meters[name]
			if m := meters[name]; m == nil || m.rate != rate {
				meters[name] = &meter{rate: rate, refusal: core.Fail("publish", core.Full,
					"the limit of %d bytes per second for the %s is reached (%s); retry later", rate, t, MaxPublishRate)}
			}
		}
		for _, s := range own {
			r := rules[s.ID]
			r.counted, r.full = r.counted || counted, cmp.Or(r.full, full)
			r.overdrawn = r.overdrawn || full != nil && stored/overdraftFactor >= limit
			if m := meters[name]; m != nil {
				r.meters = append(r.meters, m)
			}
			rules[s.ID] = r
		}
	}
	l.meters = meters
	if len(rules) == 0 {
		l.rules.Store(nil)
	} else {
		l.rules.Store(&rules)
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
	l.addDelayed(sizes, l.core.Cluster().Now().Wall)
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
