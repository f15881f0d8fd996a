package rocketmq

import (
	"trine/internal/core"
	"trine/internal/protocol/rocketmq/admin"
	"trine/internal/protocol/rocketmq/availability"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/lite"
	"trine/internal/protocol/rocketmq/membership"
	"trine/internal/protocol/rocketmq/message"
	"trine/internal/protocol/rocketmq/nameserver"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/pop"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/store"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// popHost implements pop.Host for packages pop and lite.
type popHost struct {
	*env.Timers
	*message.Encoder
	node      *env.Node
	available *availability.Tracker
	store     *store.Store
	groups    *admin.Groups
	offsets   *offsets.Store
	members   *membership.Registry
}

func (h popHost) ReadRefusal(group, topic string) string { return h.groups.ReadRefusal(group, topic) }
func (h popHost) RetryMax(group string) int              { return h.groups.Of(group).RetryMax }
func (h popHost) PriorityFactor(group string) int        { return h.groups.Of(group).PriorityFactor() }
func (h popHost) Readable(t *topology.Topic, broker string) bool {
	return h.available.Readable(t, broker)
}
func (h popHost) SlaveServes(s *core.Stream) bool { return h.available.SlaveServes(s) }
func (h popHost) Members(group string) []string   { return h.members.ClientIDs(group) }
func (h popHost) Current(done func(error))        { h.offsets.Sync(done) }
func (h popHost) Generation(group string, q *topology.Queue) uint64 {
	return h.offsets.Generation(group, q)
}
func (h popHost) Got(group string, q *topology.Queue, n, bytes int) {
	h.node.CountDelivered(group, q, n, bytes)
}

func (h popHost) Committed(group string, q *topology.Queue) (core.Offset, bool) {
	return h.offsets.Committed(group, q)
}

func (h popHost) Resume(group string, q *topology.Queue, done func(core.Offset, bool, error)) {
	h.offsets.Resolve(group, q, done)
}

func (h popHost) Commit(group string, q *topology.Queue, offset core.Offset, generation uint64) {
	h.offsets.CommitPopped(group, q, offset, generation)
}

func (h popHost) Locate(q *topology.Queue, kind core.FindKind, done func(core.Offset, error)) {
	h.store.Boundary(q, kind, done)
}

// Bury uses a timeout that ends the move before the message becomes visible again.
func (h popHost) Bury(group string, q *topology.Queue, m *wire.Message, done func(error)) {
	h.store.DeadLetter(group, q, m, core.Time(pop.DeadLetterMs)*core.Millisecond/2, done)
}

// adminHost implements admin.Host. The registry has the methods that describe clients.
type adminHost struct {
	*membership.Registry
	*env.Timers
	*message.Encoder
	node       *env.Node
	available  *availability.Tracker
	store      *store.Store
	offsets    *offsets.Store
	pop        *pop.Service
	lite       *lite.Service
	nameServer *nameserver.Server
}

func (h *adminHost) Current(done func(error))      { h.offsets.Sync(done) }
func (h *adminHost) Consumed() map[string][]string { return h.offsets.Consumed() }
func (h *adminHost) Left(topic, broker string, done func(error)) {
	h.offsets.DeleteTopic(topic, broker, done)
}
func (h *adminHost) Ordered(topic string) bool                          { return h.nameServer.Ordered(topic) }
func (h *adminHost) Orphaned(s *core.Stream) bool                       { return h.available.SlavesOnly(s) }
func (h *adminHost) Tell(group string, do func(string, *remoting.Conn)) { h.EachConsumer(group, do) }

func (h *adminHost) Committed(group string, q *topology.Queue) (core.Offset, bool) {
	return h.offsets.Committed(group, q)
}

func (h *adminHost) Resolve(group string, q *topology.Queue, done func(core.Offset, bool, error)) {
	h.offsets.Resolve(group, q, done)
}

func (h *adminHost) Locate(s *core.Stream, find core.Find, done func(core.Found, error)) {
	h.store.Find(s, find, done)
}

// Seek moves a group's pop consumers, and then begins a new generation of its offsets. In that order, a node that knows
// the generation can find the pop consumers' new position.
func (h *adminHost) Seek(group string, to []admin.Place, reset bool, done func(error)) {
	byQueue := map[*topology.Queue]core.Offset{}
	for _, p := range to {
		byQueue[p.Queue] = p.At
	}
	h.pop.Seek(group, byQueue, onSuccess(func() { h.offsets.Reset(group, to, reset, done) }, done))
}

// Forget deletes a group's statistics, its offsets, and the state of its pop and lite consumers.
func (h *adminHost) Forget(group string, done func(error)) {
	h.node.Figures.Forget(group)
	forgetLite := func() { h.lite.Forget(group, done) }
	forgetPop := func() { h.pop.Forget(group, onSuccess(forgetLite, done)) }
	h.offsets.DeleteGroup(group, onSuccess(forgetPop, done))
}

// onSuccess returns a callback that calls next, or passes an error to failed.
func onSuccess(next func(), failed func(error)) func(error) {
	return func(err error) {
		if err != nil {
			failed(err)
			return
		}
		next()
	}
}
