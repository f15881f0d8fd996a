package model

import (
	"encoding/json"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
)

// usageTracker counts connections and channels to enforce limits. A node counts its own directly, and reads the other
// nodes' counts from a document that each of them maintains. Only users and virtual hosts with a limit are recorded,
// so nothing is written unless a limit is set. It is safe for concurrent use.
type usageTracker struct {
	cluster front.Cluster
	key     string // of this node's document

	mu        sync.Mutex
	local     usage
	remote    map[string]remoteUsage // by document key
	published usage                  // the contents of this node's document
	writing   bool
	stale     bool // local may have changed during the write

	scheduled atomic.Bool // see publishUsageSoon
}

// usage is the format of a node's document.
type usage struct {
	Hosts    map[string]int `json:"hosts,omitempty"`    // connections by virtual host
	Users    map[string]int `json:"users,omitempty"`    // connections by user
	Channels map[string]int `json:"channels,omitempty"` // channels by user
}

// remoteUsage is the document of another node.
type remoteUsage struct {
	usage
	owner core.Owner
}

func (u usage) equal(other usage) bool {
	return u.sameConnections(other) && maps.Equal(u.Channels, other.Channels)
}

func (u usage) sameConnections(other usage) bool {
	return maps.Equal(u.Hosts, other.Hosts) && maps.Equal(u.Users, other.Users)
}

func newUsageTracker(c front.Core) *usageTracker {
	return &usageTracker{cluster: c.Cluster(), key: topology.CountKey(c.Self().Node), remote: map[string]remoteUsage{},
		local: usage{map[string]int{}, map[string]int{}, map[string]int{}}}
}

type admission uint8

const (
	admitted admission = iota
	vhostLimitReached
	userLimitReached
)

// reached reports whether the sum of a count over all nodes has reached limit. A negative limit is never reached.
func (t *usageTracker) reached(limit int, count func(usage) int) bool {
	return limit >= 0 && t.total(count) >= limit
}

// total returns the sum of a count over all nodes. It omits suspended nodes, which cannot report that their clients
// have left for other nodes.
func (t *usageTracker) total(count func(usage) int) int {
	n := count(t.local)
	for _, u := range t.remote {
		if _, suspended := front.Claim(t.cluster, u.owner); !suspended {
			n += count(u.usage)
		}
	}
	return n
}

func (t *usageTracker) addConnection(vhost, user string, vhostLimit, userLimit int) admission {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.reached(vhostLimit, func(u usage) int { return u.Hosts[vhost] }) {
		return vhostLimitReached
	}
	if t.reached(userLimit, func(u usage) int { return u.Users[user] }) {
		return userLimitReached
	}
	t.local.Hosts[vhost]++
	t.local.Users[user]++
	return admitted
}

// addChannel counts a channel, and reports false instead if the limit is reached.
func (t *usageTracker) addChannel(user string, limit int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.reached(limit, func(u usage) int { return u.Channels[user] }) {
		return false
	}
	t.local.Channels[user]++
	return true
}

func (t *usageTracker) removeConnection(vhost, user string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	decrement(t.local.Hosts, vhost)
	decrement(t.local.Users, user)
}

func (t *usageTracker) removeChannel(user string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	decrement(t.local.Channels, user)
}

func decrement(counts map[string]int, name string) {
	if counts[name]--; counts[name] <= 0 {
		delete(counts, name)
	}
}

// setRemote records the document of another node.
func (t *usageTracker) setRemote(d core.Document) {
	if d.Key == t.key {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var u usage
	if d.Value == nil || json.Unmarshal(d.Value, &u) != nil {
		delete(t.remote, d.Key)
		return
	}
	t.remote[d.Key] = remoteUsage{u, d.Owner}
}

// forgetPublished records that this node's document was deleted.
func (t *usageTracker) forgetPublished() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.published = usage{}
}

// userLimit returns one of a user's limits, which is negative if it is not set.
func (b *Broker) userLimit(user, name string) int {
	a, _ := b.opts.Gate.Account(user)
	if n, ok := a.Limits[name]; ok {
		return n
	}
	return -1
}

// limitedUsage returns what this node's document should contain. The caller holds the tracker's lock.
func (b *Broker) limitedUsage() usage {
	local := b.usage.local
	return usage{onlyLimited(local.Hosts, b.view.Limit, topology.ConnectionsMax),
		onlyLimited(local.Users, b.userLimit, auth.ConnectionsMax),
		onlyLimited(local.Channels, b.userLimit, auth.ChannelsMax)}
}

// headroomPerChannel is how many more channels a user must be allowed for each one that a node has not published.
const headroomPerChannel = 4

// publishUsage updates this node's document. It delays the write if only channels have changed, and their users are
// far from their limits.
func (b *Broker) publishUsage() {
	t := b.usage
	t.mu.Lock()
	current := b.limitedUsage()
	changed, urgent := !current.equal(t.published), !current.sameConnections(t.published)
	for user, n := range current.Channels {
		if unpublished := n - t.published.Channels[user]; unpublished > 0 && !urgent {
			headroom := b.userLimit(user, auth.ChannelsMax) - t.total(func(u usage) int { return u.Channels[user] })
			urgent = headroom < unpublished*headroomPerChannel
		}
	}
	t.mu.Unlock()
	if urgent {
		b.publishUsageNow()
	} else if changed {
		b.publishUsageSoon()
	}
}

// publishUsageNow writes this node's document if its contents have changed. Only one write is in progress at a time.
func (b *Broker) publishUsageNow() {
	t := b.usage
	t.mu.Lock()
	current := b.limitedUsage()
	if t.writing || current.equal(t.published) {
		t.stale = t.writing
		t.mu.Unlock()
		return
	}
	t.writing, t.stale = true, false
	t.mu.Unlock()
	value, err := json.Marshal(current)
	core.Assert(err == nil, "failed to encode connection counts: %v", err)
	owner := core.Owner{Node: b.core.Self().Node, Incarnation: b.core.Self().Incarnation, Conn: core.AllConnections}
	b.core.Cluster().Put([]core.Change{{Key: t.key, Value: value, Owner: owner, NoWait: true}}, func(_ core.Revision, err error) {
		t.mu.Lock()
		if t.writing = false; err == nil {
			t.published = current
		}
		repeat := t.stale
		t.mu.Unlock()
		if repeat {
			b.publishUsageNow()
		} else if err == nil {
			b.publishUsage() // changes during the write were compared with the previous document
		}
	})
}

// usageDelay is how long the other nodes may have an outdated number of channels.
const usageDelay = time.Second

// publishUsageSoon calls publishUsageNow after usageDelay, so that a client that opens a channel for each message does
// not cause two metadata writes each time.
func (b *Broker) publishUsageSoon() {
	if t := b.usage; !t.scheduled.Swap(true) {
		time.AfterFunc(usageDelay, func() {
			t.scheduled.Store(false)
			b.publishUsageNow()
		})
	}
}

// onlyLimited returns the counts of the users or virtual hosts that have the given limit.
func onlyLimited(counts map[string]int, limitOf func(name, limit string) int, limit string) map[string]int {
	counts = maps.Clone(counts)
	maps.DeleteFunc(counts, func(name string, _ int) bool { return limitOf(name, limit) < 0 })
	return counts
}
