package rocketmq

import (
	"bytes"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rocketmq/pop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// popHost is what consumers that take messages one by one need of the broker.
type popHost struct{ f *Front }

var _ pop.Host = popHost{}

// ReadRefusal calls admin.Groups.ReadRefusal.
func (h popHost) ReadRefusal(group, topic string) string { return h.f.groups.ReadRefusal(group, topic) }

// RetryMax returns a consumer group's retryMaxTimes.
func (h popHost) RetryMax(group string) int { return h.f.groups.Of(group).RetryMax }

// PriorityFactor reads the attribute of that name.
func (h popHost) PriorityFactor(group string) int { return h.f.groups.Of(group).PriorityFactor() }

// Readable calls Front.Readable.
func (h popHost) Readable(t *topology.Topic, broker string) bool { return h.f.Readable(t, broker) }

// Members gives a consumer group's clients.
func (h popHost) Members(group string) []string { return h.f.clients(group) }

// Committed asks this node's copy of the offsets.
func (h popHost) Committed(group string, q *topology.Queue) (core.Offset, bool) {
	at, known := h.f.offsets.get(group, q)
	return core.Offset(at), known
}

// Resume calls offsets.resolve.
func (h popHost) Resume(group string, q *topology.Queue, done func(at core.Offset, known bool, err error)) {
	h.f.offsets.resolve(group, q, done)
}

// Locate calls Front.locate.
func (h popHost) Locate(q *topology.Queue, kind core.FindKind, done func(core.Offset, error)) {
	s := q.Stream.Load()
	if s == nil {
		done(0, &core.Error{Op: "find", Name: q.Name, Kind: core.NotExist})
		return
	}
	if s.Leader == 0 && !s.NeedsLease() && !h.f.slaveServes(s) { // a lookup would delay the topic's other queues
		done(0, &core.Error{Op: "find", Name: q.Name, Kind: core.NoLeader})
		return
	}
	h.f.locate(s, core.Find{Kind: kind}, func(found core.Found, err error) { done(found.Offset, err) })
}

// SlaveServes calls Front.slaveServes.
func (h popHost) SlaveServes(s *core.Stream) bool { return h.f.slaveServes(s) }

// Current waits until that copy has all.
func (h popHost) Current(do func(err error)) { h.f.offsets.current(do) }

// Generation implements pop.Host.
func (h popHost) Generation(group string, q *topology.Queue) uint64 {
	return h.f.offsets.orderOf([]byte(group), q).generation
}

// Commit implements pop.Host.
func (h popHost) Commit(group string, q *topology.Queue, at core.Offset, generation uint64) {
	var u updates
	u.add(h.f.offsets.ordered(offsetRecord([]byte(group), q, at), commitOrder{flags: orderPopped, generation: generation}), nil)
	u.flush(h.f)
}

// Got counts.
func (h popHost) Got(group string, q *topology.Queue, messages, bytes int) {
	h.f.countOut(group, q, messages, bytes)
}

// Stored makes a record a message at its place.
func (h popHost) Stored(b *record.Header, r *core.Record, scratch []byte, q *topology.Queue, at core.Offset,
	store wire.Host) (wire.Message, []byte) {
	var m content
	scratch = m.read(b, r, scratch)
	return h.f.stored(&m, q, at, r.Stamp, store), scratch
}

// Bury appends a message to a group's dead letters.
func (h popHost) Bury(group string, q *topology.Queue, m *wire.Message, done func(err error)) {
	dead := content{flag: m.Flag, sysFlag: m.SysFlag, bornMs: m.BornMs, born: m.Born,
		reconsumed: m.Reconsumed, body: m.Body}
	dead.props = wire.WithoutProps(nil, m.Props, wire.PropRetryTopic, wire.PropOriginID)
	dead.props = wire.AppendProp(dead.props, wire.PropRetryTopic, q.Topic)
	dead.props = wire.AppendProp(dead.props, wire.PropOriginID,
		string(wire.AppendMessageID(nil, &m.Store, m.Physical)))
	if len(dead.props) > wire.PropsBytesMax { // clients could not read any property
		dead.props = bytes.Clone(m.Props)
	}
	source := &core.Forward{Stream: q.Stream.Load(), Offset: core.Offset(m.QueueOffset)}
	if source.Stream == nil {
		done(&core.Error{Op: "dead-letter", Name: q.Name, Kind: core.NotExist})
		return
	}
	// The move ends before the message becomes visible again.
	h.f.moveToOwn(source, topology.DlqPrefix+group, q.Group, &dead, core.Time(pop.DeadLetterMs)*core.Millisecond/2, done)
}

// After calls do from Tick.
func (h popHost) After(d core.Time, do func(now core.Now)) { h.f.after(d, do) }

// deliver appends a message of the broker's own to a queue, which is made if need be.
func (f *Front) deliver(topic, group string, id int, m *content, then func(err error)) {
	reserved := m.takeReservation()
	done := func(err error) {
		reserved.Release()
		then(err)
	}
	if len(m.props) > wire.PropsBytesMax {
		done(&core.Error{Op: "send", Name: topic, Kind: core.TooLarge, Detail: "message properties exceed the size limit"})
		return
	}
	f.withOwnQueue(topic, group, id, done, func(q *topology.Queue, s *core.Stream) {
		if err := f.unwritable(q, s); err != nil {
			done(err)
			return
		}
		records := m.record(&slab{})
		if q.Shared {
			records[0] = convert.Keyed(records[0])
		}
		a := f.moving(s.ID, records, done)
		if topic == topology.OpTopic { // a lost op only causes another check
			a.Origin = core.OriginClient
		}
		f.core.Log().Append([]core.Append{a})
	})
}
