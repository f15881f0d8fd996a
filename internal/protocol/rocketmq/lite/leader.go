package lite

import (
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/core/record"
	codec "trine/internal/core/wire"
	"trine/internal/front/interop/convert"
	"trine/internal/front/position"
	"trine/internal/front/statemachine"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/lite/dispatch"
	"trine/internal/protocol/rocketmq/pop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/util/memory"
)

// streamChanged starts and ends the machine of a state stream.
func (s *Service) streamChanged(st *core.Stream, gone bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.hosts[st.ID]
	if h == nil {
		h = s.newHost(strings.TrimPrefix(st.Name, interop.LiteState))
		s.hosts[st.ID] = h
	}
	if gone {
		h.Close()
		delete(s.hosts, st.ID)
		s.capacity.forget(st.ID)
		return
	}
	h.Led(0, st)
}

func (s *Service) newHost(topic string) *host.Hosts {
	return host.New(host.Config{Name: "lite topics", Log: s.core.Log, Now: s.now, Logger: s.o.Log.With("topic", topic),
		Self:    func() core.NodeID { return s.core.Self().Node },
		Machine: func(int32) statemachine.Machine { return s.newMachine(topic) },
		Refuse:  func(any, error) any { return &dispatch.Answer{Code: dispatch.Again} },
		Ask:     func(_ int32, _ core.Epoch, q any, done func(any)) { s.scan(topic, q.(dispatch.Scan), done) },
		Later:   func(at core.Time, do func()) { s.timers.At(s.now().Mono, at, do) }})
}

// answer passes a node's question to the machine.
func (s *Service) answer(st *core.Stream, body []byte, done func([]byte, error)) {
	var leader *host.Leader
	s.mu.Lock()
	if h := s.hosts[st.ID]; h != nil {
		leader = h.Get(0)
	}
	s.mu.Unlock()
	q := &dispatch.Request{}
	switch err := codec.Decode(body, q.Fields); {
	case err != nil:
		done(nil, err)
	case q.Op == dispatch.Room:
		done(codec.Append(nil, s.room().Fields), nil)
	case leader == nil:
		done(nil, host.ErrElsewhere)
	default:
		leader.Ask(statemachine.Event{What: q}, func(a any) { done(codec.Append(nil, a.(*dispatch.Answer).Fields), nil) })
	}
}

// ttlLeast is the shortest time to live in minutes: RocketMQ's minLiteTTl.
const ttlLeast = 15

func (s *Service) describe(topic string) (p dispatch.Parent) {
	t := s.o.View.Topic([]byte(topic))
	if t == nil {
		return p
	}
	if minutes := t.LiteMinutes(); minutes > 0 {
		p.TTL = core.Stamp(max(minutes, ttlLeast)) * 60_000
	}
	for _, part := range t.Parts {
		for _, q := range part.Queues {
			p.Queues = append(p.Queues, queueName(q))
		}
	}
	return p
}

// queueName stays the same when the topic is restored, under whichever name.
func queueName(q *topology.Queue) string { return q.Group + "/" + strconv.Itoa(q.ID) }

// queue undoes queueName, and reports whether consumers may read the queue; nil if this node knows no such queue.
func (s *Service) queue(topic, name string) (q *topology.Queue, readable bool) {
	slash := strings.LastIndexByte(name, '/')
	id, err := strconv.Atoi(name[slash+1:])
	if t := s.o.View.Topic([]byte(topic)); t != nil && err == nil && slash >= 0 {
		if p := t.Part(name[:slash]); p != nil && id < len(p.Queues) {
			return p.Queues[id], p.Perm&wire.PermRead != 0
		}
	}
	return nil, false
}

// reading returns how a queue is read: at a slave while its master is away. It reports false if no node can answer.
func (s *Service) reading(q *topology.Queue, from core.Offset, bytes int) (core.Read, bool) {
	st := q.Stream.Load()
	if st == nil {
		return core.Read{}, false
	}
	r := core.Read{Parts: []core.ReadPart{{Stream: st.ID, From: from, BytesMax: bytes}}, BytesMax: bytes, Stable: true,
		Copy: s.o.Orphaned(st)}
	return r, !r.Copy || len(st.Members) > 1
}

const (
	scanBytes    = 1 << 20
	scanMessages = 4096
	scanWait     = 5 * core.Second
)

// scan answers the machine's question for a queue's next messages.
func (s *Service) scan(topic string, ask dispatch.Scan, done func(any)) {
	q, _ := s.queue(topic, ask.Queue)
	if q == nil {
		s.core.Cluster().Sync(func(err error) {
			q, _ := s.queue(topic, ask.Queue)
			removed := err == nil && q == nil && s.o.View.Topic([]byte(topic)) != nil
			done(&dispatch.Scanned{Removed: removed, Failed: !removed})
		})
		return
	}
	r, ok := s.reading(q, ask.Offset, scanBytes)
	if !ok {
		done(&dispatch.Scanned{Failed: true})
		return
	}
	if id := r.Parts[0].Stream; id != ask.Stream {
		ask.Origin = dispatch.Origin{Stream: id}
	}
	st := q.Stream.Load()
	if st == nil {
		done(&dispatch.Scanned{Failed: true})
		return
	}
	if st.TruncatedSince(ask.Epoch) {
		s.rewind(st, ask, done)
		return
	}
	r.Parts[0].LastEpoch, r.BytesMin, r.Wait = position.LastEpoch(st, ask.Epoch), 1, scanWait
	s.core.Log().Read(r, func(as []core.ReadAnswer) {
		var delay core.Time
		if s.paused() { // the index still learns which messages retention has deleted
			as[0].Batches, delay = nil, checkEvery
		}
		convert.Reserve(s.o.Account, memory.Conversion, 0, as, func(reserved memory.Reservation) {
			s.after(delay, func() {
				defer reserved.Release()
				found := s.scanned(q, ask, &as[0], r.Copy)
				found.Failed = found.Failed || position.Outdated(st, &as[0])
				found.Epoch = max(found.Epoch, st.History().Epoch)
				done(found)
			})
		})
	})
}

// rewind answers a scan whose position belongs to an earlier history of the queue. The next scan finds the real end.
func (s *Service) rewind(st *core.Stream, ask dispatch.Scan, done func(any)) {
	position.Resolve(s.core.Log(), st, ask.Offset, ask.Epoch, func(to core.Offset, err error) {
		done(&dispatch.Scanned{Failed: err != nil, Next: to, End: to + 1,
			Origin: dispatch.Origin{Stream: st.ID, Epoch: st.History().Epoch}})
	})
}

// scanned finds the lite topics in what was read. A slave may lack messages that its master still has.
func (s *Service) scanned(q *topology.Queue, ask dispatch.Scan, a *core.ReadAnswer, slave bool) *dispatch.Scanned {
	found := &dispatch.Scanned{Start: a.Start, End: a.Stable, Next: ask.Offset, Origin: dispatch.Origin{Stream: ask.Stream}}
	outside := core.KindOf(a.Err) == core.OutOfRange
	switch {
	case outside && ask.Offset < a.Start:
		found.Next = a.Start
	case outside && !slave:
		found.Next = a.Committed
	case a.Diverging != nil && !slave:
		if a.Diverging.Epoch >= 0 {
			found.Next = min(a.Diverging.Base, ask.Offset)
		}
	case a.Err != nil || a.Diverging != nil:
		found.Failed = true
	case len(a.Batches) == 0:
		found.Epoch = ask.Epoch
	default: // a batch that cannot be decoded is reported and skipped, as for regular groups
		found.Next, found.Epoch, _ = s.each(q, a, ask.Offset, wire.Host{}, func(m *wire.Message) bool {
			if len(found.Messages) == scanMessages {
				return false
			}
			if name := string(wire.Prop(m.Props, wire.PropLiteTopic)); topology.WrongLiteName(name) == "" {
				found.Messages = append(found.Messages,
					dispatch.Arrival{Topic: name, Offset: core.Offset(m.QueueOffset), Stamp: core.Stamp(m.StoreMs)})
			}
			return true
		})
	}
	return found
}

// each is pop.Visible for messages.
func (s *Service) each(q *topology.Queue, a *core.ReadAnswer, from core.Offset, store wire.Host,
	do func(m *wire.Message) bool) (core.Offset, core.Epoch, error) {
	var coder record.Coder
	defer coder.Close()
	var m wire.Message
	var scratch []byte
	next, epoch, err := pop.Visible(&coder, a, from, func(b *record.Header, at core.Offset, r *core.Record) bool {
		m, scratch = s.o.Store.Stored(b, r, scratch[:0], q, at, store)
		return do(&m)
	})
	if st := q.Stream.Load(); err != nil && st != nil {
		s.core.Streams().ReportUndecodable(st.ID, next-1, err)
	}
	return next, epoch, err
}
