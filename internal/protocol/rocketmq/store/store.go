package store

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"strings"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rocketmq/availability"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/message"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/forward"
	"trine/internal/util/memory"
)

// Store accesses the queues of a node's brokers. It is safe for concurrent use.
type Store struct {
	*message.Encoder
	node      *env.Node
	available *availability.Tracker
	forwarder *forward.Forwarder
}

// New returns the store of a node.
func New(node *env.Node, available *availability.Tracker, encoder *message.Encoder) *Store {
	return &Store{encoder, node, available, forward.New(node.Core.Log(), node.Log, node.Traffic.InRecords)}
}

// Find looks up a position in a stream. While the master is unavailable, a slave reports its own start or end.
func (s *Store) Find(stream *core.Stream, find core.Find, done func(core.Found, error)) {
	find.Stream = stream.ID
	if find.Kind != core.FindStart && find.Kind != core.FindEnd || !s.available.SlavesOnly(stream) {
		s.node.Core.Log().Find(find, done)
		return
	}
	r := core.Read{Parts: []core.ReadPart{{Stream: stream.ID, From: math.MaxInt64}}, Copy: true} // returns only the offsets
	s.node.Core.Log().Read(r, func(results []core.ReadAnswer) {
		a := &results[0]
		if a.Err != nil && core.KindOf(a.Err) != core.OutOfRange {
			done(core.Found{}, a.Err)
			return
		}
		found := core.Found{Offset: a.Start, Stamp: -1, Epoch: a.Epoch}
		if find.Kind == core.FindEnd {
			found.Offset = max(a.Committed, a.Start)
		}
		done(found, nil)
	})
}

// Boundary finds the start or the end of a queue. Unlike Find, it fails at once if no replica can respond, so that the
// caller can continue with the topic's other queues.
func (s *Store) Boundary(q *topology.Queue, kind core.FindKind, done func(core.Offset, error)) {
	switch stream := q.Stream.Load(); {
	case stream == nil:
		done(0, &core.Error{Op: "find", Name: q.Name, Kind: core.NotExist})
	case stream.Leader == 0 && !stream.NeedsLease() && !s.available.SlaveServes(stream):
		done(0, &core.Error{Op: "find", Name: q.Name, Kind: core.NoLeader})
	default:
		s.Find(stream, core.Find{Kind: kind}, func(found core.Found, err error) { done(found.Offset, err) })
	}
}

// Fetch reads one message, and passes it to done with its store time. Its memory is reserved until done returns, unless
// done calls TakeReservation.
func (s *Store) Fetch(stream *core.Stream, offset core.Offset, done func(m *message.Message, stored core.Stamp, err error)) {
	r := core.Read{Parts: []core.ReadPart{{Stream: stream.ID, From: offset, BytesMax: 1}}, BytesMax: 1,
		Copy: s.available.SlavesOnly(stream)}
	s.Read(r, func(a *core.ReadAnswer, reserved memory.Reservation) {
		defer reserved.Release()
		if a.Err != nil {
			done(nil, 0, a.Err)
			return
		}
		for _, batch := range a.Batches {
			rec, recordErr := record.One(batch, offset)
			if header, err := record.Parse(batch); recordErr == nil && err == nil {
				m := &message.Message{}
				m.Decode(&header, &rec, nil)
				m.Reserved = &reserved
				done(m, rec.Stamp, nil)
				return
			}
		}
		done(nil, 0, &core.Error{Op: "read message", Kind: core.NotExist})
	})
}

// Read reads messages that the broker will store elsewhere or pass on, and calls done with a reservation for them and
// their copies. If memory is short, it discards the result and repeats the read later, so that waiting for a slow
// destination takes no memory from consumers.
func (s *Store) Read(read core.Read, done func(*core.ReadAnswer, memory.Reservation)) {
	log, account := s.node.Core.Log(), s.node.Account
	log.Read(read, func(results []core.ReadAnswer) {
		cost := convert.Cost(0, results...)
		if reserved, ok := account.TryReserve(memory.Forwarding, cost); ok {
			done(&results[0], reserved)
			return
		}
		account.Wait(memory.Forwarding, cost, cost, func(reserved memory.Reservation) {
			read.BytesMin, read.Wait = 0, 0
			log.Read(read, func(results []core.ReadAnswer) {
				reserved.Resize(convert.Cost(0, results...))
				done(&results[0], reserved)
			})
		})
	})
}

// Queue returns a queue of a topic on a broker, or nil if this node does not know the queue or its stream.
func (s *Store) Queue(topic, broker string, id int) *topology.Queue {
	t := s.node.View.Topic([]byte(topic))
	if t == nil {
		return nil
	}
	p := t.Part(broker)
	if p == nil || id < 0 || id >= len(p.Queues) || p.Queues[id].Stream.Load() == nil {
		return nil
	}
	return p.Queues[id]
}

// QueueAt splits the physical offset of a message, which its ID contains, into its queue and its offset there. The queue is
// nil if this node does not know the queue or its stream.
func (s *Store) QueueAt(physical int64) (*topology.Queue, core.Offset) {
	number, offset := wire.PhysicalParts(physical)
	if q := s.node.View.Queue(number); q != nil && q.Stream.Load() != nil {
		return q, core.Offset(offset)
	}
	return nil, 0
}

// Queues returns the queues of the selected topics by the IDs of their streams.
func (s *Store) Queues(selects func(topic string) bool) map[core.StreamID]*topology.Queue {
	queues := map[core.StreamID]*topology.Queue{}
	for _, name := range s.node.View.Topics() {
		if t := s.node.View.Topic([]byte(name)); t != nil && selects(name) {
			for _, p := range t.Parts {
				for _, q := range p.Queues {
					if stream := q.Stream.Load(); stream != nil {
						queues[stream.ID] = q
					}
				}
			}
		}
	}
	return queues
}

// MoveRetryInterval is the pause before a message that could not be moved is tried again.
const MoveRetryInterval = 200 * core.Millisecond

// scheduleQueuesMin is the smallest number of queues that topology.ScheduleTopic has on a broker.
const scheduleQueuesMin = 18

// CreateTopic creates a topic that the broker needs for itself, or adds it to a broker that lacks it. As after a
// heartbeat, a consumer group's retry topic is created on all brokers that have retry topics.
func (s *Store) CreateTopic(topic, broker string, done func(error)) {
	queues := 1
	if topic == topology.ScheduleTopic {
		queues = max(len(s.node.View.Group(broker).Settings.Delays), scheduleQueuesMin)
	}
	wishes := []topology.Wish{{Group: broker, Read: queues, Write: queues, Perm: wire.PermRead | wire.PermWrite}}
	if strings.HasPrefix(topic, topology.RetryPrefix) {
		for _, w := range s.node.View.Retries() {
			if w.Group != broker {
				wishes = append(wishes, w)
			}
		}
	}
	s.node.View.Ensure(&topology.Change{Topic: topic, Grow: true, Wishes: wishes}, done)
}

// withQueue calls do with a queue and its stream, after creating the topic if necessary. If that fails, it calls failed.
func (s *Store) withQueue(topic, broker string, id int, failed func(error), do func(*topology.Queue, *core.Stream)) {
	try := func() bool {
		var stream *core.Stream
		q := s.Queue(topic, broker, id)
		if q != nil {
			stream = q.Stream.Load()
		}
		if stream != nil {
			do(q, stream)
		}
		return stream != nil
	}
	if try() {
		return
	}
	s.CreateTopic(topic, broker, func(err error) {
		if !try() {
			failed(cmp.Or(err, error(&core.Error{Op: "deliver", Name: topic, Kind: core.Unavailable})))
		}
	})
}

// Put appends a message to a queue, which it creates if necessary. It does not retry.
func (s *Store) Put(topic, broker string, id int, m *message.Message, done func(error)) {
	reserved := m.TakeReservation()
	finish := func(err error) {
		reserved.Release()
		done(err)
	}
	if err := m.CheckProps(topic); err != nil {
		finish(err)
		return
	}
	s.withQueue(topic, broker, id, finish, func(q *topology.Queue, stream *core.Stream) {
		if err := s.available.CheckWritable(q, stream); err != nil {
			finish(err)
			return
		}
		records := m.RecordIn(&message.Arena{})
		if q.Shared {
			records[0] = convert.Keyed(records[0])
		}
		count := func(err error) {
			if err == nil {
				s.node.Traffic.InRecords(stream.ID, records)
			}
		}
		a := core.Append{Stream: stream.ID, Origin: core.OriginMoved, Ack: core.AckCommit, Records: records, To: env.Callbacks{count, finish}}
		if topic == topology.OpTopic { // a lost op message only causes another transaction check
			a.Origin = core.OriginClient
		}
		s.node.Core.Log().Append([]core.Append{a})
	})
}

// Move appends a message from source to another stream. It fails immediately if the target is known to be unavailable,
// and with forward.ErrPending if the target does not respond within the timeout. A later call for the same source and
// target waits for that write instead of repeating it.
func (s *Store) Move(source *core.Forward, to *core.Stream, r core.Record, timeout core.Time, done func(error)) {
	s.forwarder.Send(source, []forward.Target{{Stream: to, Record: r}}, func(err error) {
		if !errors.Is(err, forward.ErrPending) || timeout <= 0 {
			done(err)
			return
		}
		s.node.After(MoveRetryInterval, func(core.Now) { s.Move(source, to, r, timeout-MoveRetryInterval, done) })
	})
}

// MoveToTopic is like Move, for the first queue of a topic that it creates if necessary.
func (s *Store) MoveToTopic(source *core.Forward, topic, broker string, m *message.Message, timeout core.Time, done func(error)) {
	s.withQueue(topic, broker, 0, done, func(_ *topology.Queue, to *core.Stream) { s.Move(source, to, m.Record(), timeout, done) })
}

// Unroutable records that a message cannot be moved because no broker of its topic is available, and returns the error.
func (s *Store) Unroutable(source *core.Forward, topic string) error {
	return s.forwarder.Unroutable(source, "topic "+topic, errNoBroker)
}

var errNoBroker = core.Fail("deliver", core.NoLeader, "no broker of the topic is available")

// DeadLetter moves a message of a queue to a consumer group's dead-letter queue.
func (s *Store) DeadLetter(group string, q *topology.Queue, m *wire.Message, timeout core.Time, done func(error)) {
	props := wire.WithoutProps(nil, m.Props, wire.PropRetryTopic, wire.PropOriginID)
	props = wire.AppendProp(props, wire.PropRetryTopic, q.Topic)
	props = wire.AppendProp(props, wire.PropOriginID, string(wire.AppendMessageID(nil, &m.Store, m.Physical)))
	if len(props) > wire.PropsBytesMax { // clients could not read any property
		props = bytes.Clone(m.Props)
	}
	source := &core.Forward{Stream: q.Stream.Load(), Offset: core.Offset(m.QueueOffset)}
	if source.Stream == nil {
		done(&core.Error{Op: "dead-letter", Name: q.Name, Kind: core.NotExist})
		return
	}
	s.MoveToTopic(source, topology.DlqPrefix+group, q.Group, &message.Message{Flag: m.Flag, SysFlag: m.SysFlag, BornMs: m.BornMs,
		BornHost: m.Born, ReconsumeTimes: m.Reconsumed, Body: m.Body, Props: props}, timeout, done)
}
