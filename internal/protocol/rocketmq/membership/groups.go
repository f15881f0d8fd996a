package membership

import (
	"encoding/json"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/filter"
	"trine/internal/protocol/rocketmq/groupconfig"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// MemberPrefix is the prefix of the member documents.
const MemberPrefix = topology.Prefix + "member/"

// When a load balancer or a node fails, all consumers of a group can lose their connections at once. They reconnect
// immediately, but some clients register again only with their next heartbeat, up to 30 s later. Each node therefore
// remembers a group that has lost its last member, and serves connections without a heartbeat from that memory.
const (
	interruptionMax = 40 * core.Second // how long such a group is remembered
	departureGapMax = 3 * core.Second  // between the departures of members that one failure has disconnected
)

const broadcasting = "BROADCASTING"

// Registry knows the consumer groups of the cluster, and the clients of this node. It is safe for concurrent use.
type Registry struct {
	Locks *Locks

	node        *env.Node
	reach       func() *front.Reach
	settings    *groupconfig.Store
	recordGroup func(name string)
	recoveries  int // how often a node has recovered; only Tick's goroutine uses it

	mu          sync.RWMutex
	groups      map[string]*group
	interrupted map[string]*group // the groups that have just lost their last member
	suspended   []core.NodeID     // other nodes, as of the last Tick

	sessions   map[*Session]struct{}  // those that have sent a heartbeat
	clients    sessionIndex[struct{}] // by client ID
	producers  sessionIndex[producer] // by producer group
	consumers  sessionIndex[struct{}] // by consumer group
	registered map[memberID]map[*Session]*member

	writes           []memberWrite // that wait for the current one
	writing          bool
	restoreScheduled bool
}

// member is the content of a member document.
type member struct {
	Type          string         `json:"type"`
	Model         string         `json:"model"`
	From          string         `json:"from"`
	Subscriptions []Subscription `json:"subs"`
	Addr          string         `json:"addr"`
	Language      string         `json:"lang"`
	Version       int            `json:"ver"`
}

// group is a consumer group with at least one member, or an interrupted one.
type group struct {
	members  map[string]map[core.NodeID]*member // by client ID
	filters  map[string]*Filter                 // by topic
	departed []departure                        // those within departureGapMax of the latest, oldest first
}

type departure struct {
	client string
	at     core.Time
}

// Filter is a group's newest subscription to a topic. It is immutable.
type Filter struct {
	Filter  *filter.Filter
	Err     error // why the expression is invalid
	version int64
}

// New returns an empty registry. It calls recordGroup for each consumer group in a heartbeat.
func New(node *env.Node, reach func() *front.Reach, settings *groupconfig.Store, recordGroup func(name string)) *Registry {
	r := &Registry{node: node, reach: reach, settings: settings, recordGroup: recordGroup,
		groups: map[string]*group{}, interrupted: map[string]*group{}, sessions: map[*Session]struct{}{},
		clients: sessionIndex[struct{}]{}, producers: sessionIndex[producer]{}, consumers: sessionIndex[struct{}]{},
		registered: map[memberID]map[*Session]*member{}}
	r.Locks = &Locks{node: node, connectedOnlyTo: r.connectedOnlyTo, documents: map[string]*idleDocument{}}
	return r
}

// MemberKey returns the key of a member document.
func MemberKey(group, client string, node core.NodeID) string {
	return MemberPrefix + url.PathEscape(group) + "/" + url.PathEscape(client) + "/" + strconv.Itoa(int(node))
}

func parseMemberKey(key string) (group, client string, node core.NodeID, ok bool) {
	rest, isMember := strings.CutPrefix(key, MemberPrefix)
	parts := strings.Split(rest, "/")
	if !isMember || len(parts) != 3 {
		return "", "", 0, false
	}
	group, groupErr := url.PathUnescape(parts[0])
	client, clientErr := url.PathUnescape(parts[1])
	n, nodeErr := strconv.ParseInt(parts[2], 10, 32)
	return group, client, core.NodeID(n), groupErr == nil && clientErr == nil && nodeErr == nil
}

// DocumentsChanged must be called for each change of the metadata. It tells the affected consumers to rebalance.
func (r *Registry) DocumentsChanged(documents []core.Document) {
	var changed []string
	r.mu.Lock()
	for i := range documents {
		r.Locks.documentChanged(&documents[i])
		if name := r.apply(&documents[i]); name != "" && !slices.Contains(changed, name) {
			changed = append(changed, name)
		}
	}
	r.mu.Unlock()
	r.notify(changed)
}

// apply applies a member document. If that changes the list of a group's reachable members, it returns the group's name.
// The caller holds r.mu.
func (r *Registry) apply(d *core.Document) (changedGroup string) {
	name, client, node, ok := parseMemberKey(d.Key)
	m := &member{}
	switch {
	case !ok:
	case d.Value == nil:
		if r.removeMember(name, client, node) {
			return name
		}
	case json.Unmarshal(d.Value, m) == nil && r.addMember(name, client, node, m):
		return name
	}
	return ""
}

// addMember reports whether the client is new, or was unreachable. The caller holds r.mu.
func (r *Registry) addMember(name, client string, node core.NodeID, m *member) bool {
	g := r.groups[name]
	if g == nil {
		g = &group{members: map[string]map[core.NodeID]*member{}, filters: map[string]*Filter{}}
		r.groups[name] = g
		delete(r.interrupted, name)
	}
	for _, s := range m.Subscriptions {
		if old := g.filters[s.Topic]; old == nil || old.version < s.Version {
			parsed, err := filter.New(s.Expression, s.Kind)
			g.filters[s.Topic] = &Filter{parsed, err, s.Version}
		}
	}
	if g.members[client] == nil {
		g.members[client] = map[core.NodeID]*member{}
	}
	wasUnreachable := onlyOn(g.members[client], r.suspended)
	g.members[client][node] = m
	return len(g.members[client]) == 1 || wasUnreachable
}

// removeMember reports whether the client has left the group, or is unreachable now. The caller holds r.mu.
func (r *Registry) removeMember(name, client string, node core.NodeID) bool {
	g := r.groups[name]
	if g == nil || g.members[client] == nil {
		return false
	}
	delete(g.members[client], node)
	if len(g.members[client]) > 0 {
		return onlyOn(g.members[client], r.suspended)
	}
	now := r.node.LastTick().Mono
	for len(g.departed) > 0 && now-g.departed[0].at > departureGapMax {
		g.departed = g.departed[1:]
	}
	g.departed = append(g.departed, departure{client, now})
	delete(g.members, client)
	if len(g.members) == 0 {
		delete(r.groups, name)
		r.interrupted[name] = g
		r.node.After(interruptionMax, func(core.Now) {
			r.mu.Lock()
			defer r.mu.Unlock()
			if r.interrupted[name] == g {
				delete(r.interrupted, name)
			}
		})
	}
	return true
}

// membersOf returns the members of a group, or nil. The caller holds r.mu.
func (r *Registry) membersOf(name string) map[string]map[core.NodeID]*member {
	if g := r.groups[name]; g != nil {
		return g.members
	}
	return nil
}

// onlyOn reports whether a client is registered, but only on the given nodes.
func onlyOn(registrations map[core.NodeID]*member, nodes []core.NodeID) bool {
	for node := range registrations {
		if !slices.Contains(nodes, node) {
			return false
		}
	}
	return len(registrations) > 0
}

// connectedOnlyTo reports whether a client is a member of a group, but only on the given nodes.
func (r *Registry) connectedOnlyTo(nodes []core.NodeID, group, client string) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return onlyOn(r.membersOf(group)[client], nodes)
}

// suspendedPeers returns the other nodes that are suspended.
func suspendedPeers(nodes []core.NodeInfo) (ids []core.NodeID) {
	for i := range nodes {
		if nodes[i].Suspended && !nodes[i].Self {
			ids = append(ids, nodes[i].Node)
		}
	}
	return ids
}

// Filter returns a group's subscription to a topic, or nil.
func (r *Registry) Filter(group, topic string) *Filter {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if g := r.groups[group]; g != nil {
		return g.filters[topic]
	}
	return nil
}

// ForbiddenBroadcast reports whether a group has members in broadcast mode although its settings forbid that.
func (r *Registry) ForbiddenBroadcast(group string) bool {
	if r.settings.MayBroadcast(group) {
		return false
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, nodes := range r.membersOf(group) {
		for _, m := range nodes {
			return m.Model == broadcasting // all members of a group use the same model
		}
	}
	return false
}

// ClientIDs returns a group's members in the order by which they divide queues. The others take over the queues of a
// member that is connected only to suspended nodes, unless it holds locks: it may still be processing their messages.
func (r *Registry) ClientIDs(group string) []string {
	r.mu.RLock()
	members := r.membersOf(group)
	all := slices.Sorted(maps.Keys(members))
	unreachable := slices.DeleteFunc(slices.Clone(all), func(client string) bool { return !onlyOn(members[client], r.suspended) })
	r.mu.RUnlock()
	if len(unreachable) == 0 || len(unreachable) == len(all) {
		return all
	}
	holders := r.Locks.Holders(group, r.node.LastTick().Wall)
	return slices.DeleteFunc(all, func(client string) bool { return slices.Contains(unreachable, client) && !holders[client] })
}

// Groups returns the groups that currently subscribe to a topic. For an empty topic, it returns all that have members.
func (r *Registry) Groups(topic string) (names []string) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for name, g := range r.groups {
		if topic == "" || g.filters[topic] != nil {
			names = append(names, name)
		}
	}
	return names
}

// Members describes a group's members in the order of their IDs. For each, it uses the document of the lowest node.
func (r *Registry) Members(group string) (all []Member) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	members := r.membersOf(group)
	for _, id := range slices.Sorted(maps.Keys(members)) {
		m := members[id][slices.Min(slices.Collect(maps.Keys(members[id])))]
		all = append(all, Member{Client: id, Addr: m.Addr, Language: m.Language, Version: m.Version, Type: m.Type,
			Model: m.Model, From: m.From, Subs: m.Subscriptions})
	}
	return all
}

// LastNode returns the highest ID of the nodes that a member is connected to, or 0.
func (r *Registry) LastNode(group, client string) (last core.NodeID) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for node := range r.membersOf(group)[client] {
		last = max(last, node)
	}
	return last
}

// subscriptionsOf returns what a member has subscribed to through its other connections, on any node.
func (r *Registry) subscriptionsOf(group, client string) []Subscription {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, m := range r.membersOf(group)[client] {
		if len(m.Subscriptions) > 0 {
			return m.Subscriptions
		}
	}
	return nil
}

// notify tells the groups' consumers on this node to rebalance, unless a group's settings disable that.
func (r *Registry) notify(groups []string) {
	for _, group := range groups {
		if r.settings.Of(group).Notify {
			r.EachConsumer(group, func(_ string, c *remoting.Conn) {
				c.Request(wire.IdsChanged, func(w *wire.Writer) { w.Str("consumerGroup", group) }, nil, nil)
			})
		}
	}
}

func (r *Registry) notifyAll() {
	r.mu.RLock()
	groups := slices.Sorted(maps.Keys(r.consumers))
	r.mu.RUnlock()
	r.notify(groups)
}

// Tick tells the groups whose members have become unreachable or reachable to rebalance, and deletes idle lock documents.
// Call it regularly, from the goroutine that fires the node's timers.
func (r *Registry) Tick(now core.Now, nodes []core.NodeInfo) {
	r.Locks.deleteIdle(now.Mono, front.SelfIn(nodes).Leads)
	suspended := suspendedPeers(nodes)
	var changed []string
	r.mu.Lock()
	if before := r.suspended; !slices.Equal(before, suspended) {
		r.suspended = suspended
		for name, g := range r.groups {
			for _, registrations := range g.members {
				if onlyOn(registrations, before) != onlyOn(registrations, suspended) {
					changed = append(changed, name)
					break
				}
			}
		}
	}
	r.mu.Unlock()
	r.notify(changed)
}

// rebalanceDelays give consumers time to refresh their routes, which they do every 30 s by default, or every second if they
// are configured for a fast failover.
var rebalanceDelays = []core.Time{1200 * core.Millisecond, 2500 * core.Millisecond, 31 * core.Second}

// NodeRecovered tells this node's consumers to rebalance soon. They have given up the queues of the failed node, and by
// themselves would rebalance only every 20 s. A later call supersedes an earlier one. Call it from Tick's goroutine.
func (r *Registry) NodeRecovered() {
	r.recoveries++
	current := r.recoveries
	for _, d := range rebalanceDelays {
		r.node.After(d, func(core.Now) {
			if r.recoveries == current {
				r.notifyAll()
			}
		})
	}
}

// Rejoined must be called after this node was declared failed and has registered again. Its consumers rebalance, because
// others may have taken their queues and locks.
func (r *Registry) Rejoined(core.Lost) {
	r.Locks.verifyUntil.Store(math.MaxInt64) // the last tick may still have the time before a pause
	r.restoreMembers()
	r.node.After(0, func(now core.Now) {
		r.Locks.verifyUntil.Store(int64(now.Wall + lockLifetimeMs))
		r.notifyAll()
	})
}
