package rocketmq

import (
	"cmp"
	"encoding/json"
	"hash/maphash"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/admin"
	"trine/internal/protocol/rocketmq/filter"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// consumer is what one client says of one consumer group, and what its member
// document says: "rocket/member/GROUP/CLIENT/NODE", owned by the node.
type consumer struct {
	Type  string               `json:"type"`
	Model string               `json:"model"`
	From  string               `json:"from"`
	Subs  []admin.Subscription `json:"subs"`
	Addr  string               `json:"addr"`
	Lang  string               `json:"lang"`
	Ver   int                  `json:"ver"`
}

// members is who consumes and produces: in the cluster, as the member documents
// say, and by which connections of this node.
type members struct {
	groups    map[string]*consumerGroup // guarded by Front.mu
	conns     map[*Conn]struct{}
	byID      connsIn[struct{}]     // by client
	producers connsIn[producerInfo] // by producer group
	consumers connsIn[struct{}]     // by consumer group

	interrupted map[string]*consumerGroup // groups that have just lost their last member

	registered map[memberID]map[*Conn]*consumer // what this node's member documents should contain
	suspended  []core.NodeID                    // other nodes, as of the last Tick
	retrying   bool                             // restoreMembers is scheduled

	puts    []memberPut // waiting for the Put that is on its way
	putting bool
}

// connsIn is the connections of this node that belong to each group.
type connsIn[T any] map[string]map[*Conn]T

func (in connsIn[T]) add(group string, c *Conn, info T) {
	if in[group] == nil {
		in[group] = map[*Conn]T{}
	}
	in[group][c] = info
}

// sorted returns the connections of a group, ordered by ID.
func (in connsIn[T]) sorted(group string) []*Conn {
	return slices.SortedFunc(maps.Keys(in[group]), func(a, b *Conn) int { return cmp.Compare(a.id, b.id) })
}

// newest returns the connection that was opened last, or nil.
func newest[T any](conns map[*Conn]T) (last *Conn) {
	for c := range conns {
		if last == nil || c.id > last.id {
			last = c
		}
	}
	return last
}

func (in connsIn[T]) remove(group string, c *Conn) {
	delete(in[group], c)
	if len(in[group]) == 0 {
		delete(in, group)
	}
}

// producerInfo is what a connection says of itself.
type producerInfo struct {
	client, lang string
	version      int
}

type consumerGroup struct {
	clients map[string]map[core.NodeID]*consumer
	filters map[string]*groupFilter // by topic

	departed []departure // those within departureGapMax of the latest, oldest first
}

// groupFilter is a group's newest subscription to a topic.
type groupFilter struct {
	version int64
	filter  *filter.Filter
	err     error
}

func newMembers() members {
	return members{groups: map[string]*consumerGroup{}, conns: map[*Conn]struct{}{},
		byID: connsIn[struct{}]{}, producers: connsIn[producerInfo]{}, consumers: connsIn[struct{}]{},
		registered: map[memberID]map[*Conn]*consumer{}, interrupted: map[string]*consumerGroup{}}
}

// memberKey escapes what clients may put into names.
func memberKey(group, client string, node core.NodeID) string {
	return memberPrefix + url.PathEscape(group) + "/" + url.PathEscape(client) + "/" +
		strconv.Itoa(int(node))
}

func splitMemberKey(key string) (group, client string, node core.NodeID, ok bool) {
	parts := strings.Split(strings.TrimPrefix(key, memberPrefix), "/")
	if len(parts) != 3 {
		return
	}
	group, err1 := url.PathUnescape(parts[0])
	client, err2 := url.PathUnescape(parts[1])
	n, err3 := strconv.ParseInt(parts[2], 10, 32)
	return group, client, core.NodeID(n), err1 == nil && err2 == nil && err3 == nil
}

// memberChanged takes a member document and gives the group whose members it
// changes, if it does. Front.mu held.
func (f *Front) memberChanged(d *core.Document) string {
	name, client, node, ok := splitMemberKey(d.Key)
	if !ok {
		return ""
	}
	g := f.members.groups[name]
	if d.Value == nil {
		if g == nil || g.clients[client] == nil {
			return ""
		}
		delete(g.clients[client], node)
		if onlyOn(g.clients[client], f.members.suspended) {
			return name
		}
		if len(g.clients[client]) > 0 {
			return ""
		}
		f.memberLeft(name, g, client)
		return name
	}
	m := &consumer{}
	if json.Unmarshal(d.Value, m) != nil {
		return ""
	}
	return f.memberJoined(name, client, node, m)
}

// memberJoined notes a member. Front.mu held.
func (f *Front) memberJoined(name, client string, node core.NodeID, m *consumer) string {
	g := f.members.groups[name]
	if g == nil {
		g = &consumerGroup{clients: map[string]map[core.NodeID]*consumer{},
			filters: map[string]*groupFilter{}}
		f.members.groups[name] = g
		delete(f.members.interrupted, name)
	}
	for _, s := range m.Subs {
		if old := g.filters[s.Topic]; old == nil || old.version < s.Version {
			gf := &groupFilter{version: s.Version}
			gf.filter, gf.err = filter.New(s.Expression, s.Kind)
			g.filters[s.Topic] = gf
		}
	}
	at := g.clients[client]
	if at == nil {
		at = map[core.NodeID]*consumer{}
		g.clients[client] = at
	}
	stranded := onlyOn(at, f.members.suspended)
	at[node] = m
	if len(at) > 1 && !stranded {
		return ""
	}
	return name
}

// subscription gives a group's filter for a topic; not known: nobody subscribed.
func (f *Front) subscription(group, topic string) (flt *filter.Filter, known bool, err error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	g := f.members.groups[group]
	if g == nil || g.filters[topic] == nil {
		return nil, false, nil
	}
	s := g.filters[topic]
	return s.filter, true, s.err
}

// clients returns a group's members in the order by which they divide queues. The others take over the queues of a
// member that is connected only to suspended nodes, unless it holds locks: it may still be processing their messages.
func (f *Front) clients(group string) []string {
	f.mu.RLock()
	var all, stranded []string
	if g := f.members.groups[group]; g != nil {
		all = slices.Sorted(maps.Keys(g.clients))
		for _, client := range all {
			if onlyOn(g.clients[client], f.members.suspended) {
				stranded = append(stranded, client)
			}
		}
	}
	f.mu.RUnlock()
	if len(stranded) == 0 || len(stranded) == len(all) {
		return all
	}
	holders := f.lockHolders(group, f.clock().Wall)
	return slices.DeleteFunc(all, func(client string) bool { return slices.Contains(stranded, client) && !holders[client] })
}

// notifyMembers tells this node's members of a group that its members changed.
func (f *Front) notifyMembers(group string) {
	if !f.groups.Of(group).Notify {
		return
	}
	for _, c := range f.consumersOf(group) {
		c.Locked(func(core.Now) {
			if c.reg[group] != nil {
				c.Request(wire.IdsChanged, func(w *wire.Writer) { w.Str("consumerGroup", group) }, nil, nil)
			}
		})
	}
}

// consumersOf gives the connections of a consumer group on this node, in the order
// in which they came.
func (f *Front) consumersOf(group string) []*Conn {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.members.consumers.sorted(group)
}

// produces notes a connection's producer group.
func (f *Front) produces(c *Conn, group string, info producerInfo) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.members.producers.add(group, c, info)
}

// producersOf gives the connections of a producer group on this node, in the order
// in which they came.
func (f *Front) producersOf(group string) []*Conn {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.members.producers.sorted(group)
}

var beatSeed = maphash.MakeSeed()

// heartbeat takes code 34: who the client is, and what it consumes and produces.
func (c *Conn) heartbeat(now core.Now) {
	c.beatAt.Store(int64(now.Wall))
	sum := maphash.Bytes(beatSeed, c.Cmd.Body)
	if c.client != "" && sum == c.beat && c.f.hasMembers(c) {
		c.beatAnswer(c.Ask(), false)
		return
	}
	var h heartbeatData
	if err := h.parse(c.Cmd.Body); err != nil {
		c.Fail(wire.SystemError, "invalid heartbeat data in request body: "+err.Error())
		return
	}
	if c.client != "" && c.client != h.ClientID {
		c.f.closed(c)
	}
	changed := c.noteHeartbeat(&h, sum)
	c.client, c.Language = h.ClientID, c.Cmd.Language
	c.f.announced(c)
	if c.reg == nil {
		c.producers, c.reg = map[string]bool{}, map[string]*consumer{}
	}
	lang := ""
	defer func() { c.lang = lang }()
	if int(c.Cmd.Language) < len(wire.Languages) {
		lang = wire.Languages[c.Cmd.Language]
	}
	for _, p := range h.Producers {
		c.producers[p.Group] = true
		c.f.produces(c, p.Group, producerInfo{c.client, lang, c.Cmd.Version})
	}
	a, wait := c.Ask(), 1
	done := func(err error) { // the last of them answers
		if err != nil {
			c.beat = 0 // the next heartbeat tries again
		}
		if wait--; wait == 0 {
			c.beatAnswer(a, changed)
		}
	}
	for _, g := range h.Consumers {
		m := &consumer{Type: string(g.Type), Model: string(g.Model), From: string(g.From),
			Addr: c.W.Info().Remote.String(), Lang: lang, Ver: c.Cmd.Version}
		for _, s := range g.Subs {
			m.Subs = append(m.Subs, admin.Subscription{Topic: s.Topic, Expression: s.Sub, Kind: cmp.Or(s.Kind, filter.Tag),
				Version: int64(s.Version), Tags: s.Tags})
		}
		if !topology.NamesGroup([]byte(g.Group)) {
			continue
		}
		if h.WithoutSub && c.reg[g.Group] != nil {
			if c.f.hasMembers(c) {
				continue
			}
			m = c.reg[g.Group]
		} else if h.WithoutSub {
			m.Subs = c.f.subscriptionsOf(g.Group, c.client)
		}
		c.reg[g.Group] = m
		wait += c.register(g.Group, m, g.Unit, done)
	}
	done(nil)
}

// noteHeartbeat remembers a heartbeat with the hash sum, and reports whether the client must send its subscriptions in
// the next one.
func (c *Conn) noteHeartbeat(h *heartbeatData, sum uint64) bool {
	if h.WithoutSub && h.Fingerprint != c.fingerprint {
		c.beat = 0
		return true
	}
	c.beat, c.fingerprint = sum, h.Fingerprint
	return !h.WithoutSub
}

// subscriptionsOf returns what a member has subscribed to through its other connections, on any node.
func (f *Front) subscriptionsOf(group, client string) []admin.Subscription {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if g := f.members.groups[group]; g != nil {
		for _, m := range g.clients[client] {
			if len(m.Subs) > 0 {
				return m.Subs
			}
		}
	}
	return nil
}

// register makes a group's member and retry topic; it gives how many answers come.
func (c *Conn) register(group string, m *consumer, unit bool, done func(error)) int {
	locked := func(err error) { c.Locked(func(core.Now) { done(err) }) }
	c.f.admin.RecordGroup(group)
	c.f.join(c, group, m, locked)
	if m.Model == "BROADCASTING" || topology.CheckName(topology.RetryPrefix+group) != nil {
		return 1
	}
	flags := 0
	if unit {
		flags = topology.FlagUnitSub
	}
	c.f.view.Ensure(&topology.Change{Topic: topology.RetryPrefix + group, Grow: true, Flags: flags,
		Wishes: c.f.view.Retries()}, locked)
	return 2
}

func (c *Conn) beatAnswer(a remoting.Ask, changed bool) {
	if a.Oneway {
		return
	}
	w := c.AnswerTo(a, wire.Success, "")
	w.Bool("IS_SUPPORT_HEART_BEAT_V2", true)
	w.Bool("IS_SUB_CHANGE", changed)
	c.End()
}

// unregister takes code 35.
func (c *Conn) unregister(core.Now) {
	group := c.Cmd.Str("consumerGroup")
	if p := c.Cmd.Str("producerGroup"); c.producers[p] {
		delete(c.producers, p)
		c.f.mu.Lock()
		c.f.members.producers.remove(p, c)
		c.f.mu.Unlock()
	}
	a := c.Ask()
	c.beat = 0
	if group == "" || c.reg[group] == nil {
		c.FailTo(a, wire.Success, "")
		return
	}
	delete(c.reg, group)
	c.f.leave(c, group, true, func(error) {
		c.Locked(func(core.Now) { c.FailTo(a, wire.Success, "") })
	})
}

// consumerList takes code 38.
func (c *Conn) consumerList(core.Now) {
	group := c.Cmd.Str("consumerGroup")
	if r := c.f.reach.Load(); r != nil && r.Isolated && !r.QuorumLost {
		c.Fail(wire.SystemError, r.Reason()) // consumers keep their queues, instead of dividing them by an outdated list
		return
	}
	ids := c.f.clients(group)
	if len(ids) == 0 {
		ids = c.formerClients(group)
	}
	if len(ids) == 0 {
		c.FailAfterSync(wire.SystemError, "no consumer for this group, "+group)
		return
	}
	c.ReplyTo(c.Ask(), append(wire.AppendStringList([]byte(`{"consumerIdList":`), ids), '}'))
}
