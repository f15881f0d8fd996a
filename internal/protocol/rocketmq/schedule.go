package rocketmq

import (
	"maps"
	"strings"
	"sync"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/forward"
	"trine/internal/util/memory"
)

// delayQueues is how many queues topology.ScheduleTopic has at least at a broker.
const delayQueues = 18

// schedule moves messages whose time has come. A level of a group is a queue, so
// that it is kept as its group's messages are; the node that leads it moves its
// head to where each message belongs, then the level's position:
//
//	idle ──▶ placed ──▶ reading ──▶ waiting for the head's time ──▶ moving ─┐
//	             ▲                                                          │
//	             └──────────── position appended ◀──────────────────────────┘
//
// What was moved when its leader died before the position was appended is moved
// again. A message whose target is unavailable goes to the group's timer queue
// instead, where it waits for that target without holding up the level.
type schedule struct {
	f  *Front
	mu sync.Mutex
	at map[string]*level // by stream name
}

type level struct {
	q      *topology.Queue
	stream *core.Stream // of q, when this leadership began
	by     *topology.Settings
	next   core.Offset
	end    core.Offset // of the queue, at the last read
	due    core.Stamp  // of the head
	busy   bool
	left   int // appends that must hold

	reserved memory.Reservation // for the messages that are being moved

	readAt core.Stamp // when due was computed

	// The messages below presentEnd were stored by presentAt, whatever their timestamps say.
	presentEnd core.Offset
	presentAt  core.Stamp
}

// storedAt returns when the delay of a message began. If its timestamp lies in the future, the delay begins now for
// all messages in the level, so that they wait together.
func (l *level) storedAt(now core.Now, at core.Offset, stamp core.Stamp) core.Stamp {
	if at < l.presentEnd {
		stamp = min(stamp, l.presentAt)
	}
	if stamp > now.Wall+core.ClockTolerance {
		l.presentEnd, l.presentAt = l.end, now.Wall
		return now.Wall
	}
	return stamp
}

func (s *schedule) init(f *Front) { s.f, s.at = f, map[string]*level{} }

// tick starts what is due on the levels that this node leads.
func (s *schedule) tick(now core.Now) {
	t := s.f.view.Topic([]byte(topology.ScheduleTopic))
	if t == nil {
		return
	}
	self, inactive := s.f.core.Self().Node, s.f.view.Inactive()
	var start []*level
	s.mu.Lock()
	for _, p := range t.Parts {
		for _, q := range p.Queues {
			st := q.Stream.Load()
			if st == nil || st.Leader != self || inactive {
				delete(s.at, q.Name)
				continue
			}
			l := s.at[q.Name]
			if l == nil || l.stream.Epoch != st.Epoch || l.q != q {
				l = &level{q: q, stream: st, next: -1}
				s.at[q.Name] = l
			}
			if by := s.f.view.Group(q.Group).Settings; l.by != by {
				l.by, l.due = by, 0 // the levels may be others
			}
			if !l.busy && (l.due <= now.Wall || now.Wall < l.readAt-core.ClockTolerance) {
				l.busy = true
				start = append(start, l)
			}
		}
	}
	s.mu.Unlock()
	for _, l := range start {
		s.start(l)
	}
}

func (s *schedule) start(l *level) {
	if l.next >= 0 {
		s.read(l)
		return
	}
	s.f.offsets.current(func(err error) {
		if err != nil {
			s.pause(l)
			return
		}
		s.f.offsets.resolve(topology.ScheduleReader, l.q, func(at core.Offset, _ bool, err error) {
			if err != nil {
				s.pause(l)
				return
			}
			s.mu.Lock()
			l.next = at
			s.mu.Unlock()
			s.read(l)
		})
	})
}

// pause makes the level be started again a little later.
func (s *schedule) pause(l *level) {
	s.release(l)
	s.f.after(200*core.Millisecond, func(core.Now) {
		s.mu.Lock()
		l.busy = false
		s.mu.Unlock()
	})
}

func (s *schedule) release(l *level) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l.reserved.Release()
}

// current says whether a level is still this node's: a newer leadership has another.
func (s *schedule) current(l *level) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.at[l.q.Name] == l
}

const scheduleBytes = 256 << 10

func (s *schedule) read(l *level) {
	st := l.q.Stream.Load()
	if st == nil || !s.current(l) {
		return
	}
	r := core.Read{Parts: []core.ReadPart{{Stream: st.ID, From: l.next, BytesMax: scheduleBytes}},
		BytesMin: 1, BytesMax: scheduleBytes, Wait: 20 * core.Second}
	s.f.readToForward(r, func(a *core.ReadAnswer, reserved memory.Reservation) {
		defer reserved.Release()
		switch {
		case core.KindOf(a.Err) == core.OutOfRange && l.next < a.Start:
			l.next = a.Start
			s.read(l)
		case a.Err != nil:
			s.pause(l)
		case len(a.Batches) == 0:
			s.read(l)
		default:
			l.end, l.reserved, reserved = a.Committed, reserved, l.reserved
			s.move(l, a.Batches, nil)
		}
	})
}

// moved is one message on its way to where it belongs.
type moved struct {
	s       *schedule
	l       *level
	source  core.Forward
	content content
	next    core.Offset // of the level, once all of the turn hold
}

// scheduleTimeout is how long a level waits for a target that does not respond. That target may then get the messages
// in flight twice.
const scheduleTimeout = 10 * core.Second

// move appends what is due among batches to where it belongs. looked has the topics that were
// looked for already: what is not there then is gone.
func (s *schedule) move(l *level, batches [][]byte, looked map[string]bool) {
	now := s.f.core.Cluster().Now()
	by := s.f.view.Group(l.q.Group).Settings
	var ms []*moved
	missing := ""
	next, due := l.next, core.Stamp(0)
	for _, b := range batches {
		err := record.Each(b, record.UnpackedMax, func(at core.Offset, r *core.Record) bool {
			if at < next || due > 0 || missing != "" {
				return due == 0 && missing == ""
			}
			stored := l.storedAt(now, at, r.Stamp)
			if t := stored + core.Stamp(by.Delay(l.q.ID, stored)); t > now.Wall {
				due = t
				return false
			}
			m, topic := s.message(l, at, r)
			if m.target() == nil && !looked[topic] {
				missing = topic
				return false
			}
			next = at + 1
			if s.f.view.Topic([]byte(topic)) != nil {
				ms = append(ms, m)
			} else {
				s.f.o.Log.Warn("dropped delayed message for deleted topic", "topic", topic, "group", l.q.Group)
			}
			return true
		})
		if err != nil {
			s.f.o.Log.Error("failed to read delayed messages", "stream", l.q.Name, "err", err)
		}
		if due > 0 || missing != "" {
			break
		}
	}
	if missing != "" {
		s.look(l, batches, looked, missing)
		return
	}
	s.mu.Lock()
	l.due, l.readAt, l.left = due, now.Wall, len(ms)
	s.mu.Unlock()
	if len(ms) == 0 {
		s.placed(l, next)
		return
	}
	for _, m := range ms {
		m.next = next
		m.deliver()
	}
}

// look finds out whether a topic is gone that this node does not know, and moves what is due then.
// A group's retry topic is made: what the group gave back waits for it.
func (s *schedule) look(l *level, batches [][]byte, looked map[string]bool, topic string) {
	looked = maps.Clone(looked)
	if looked == nil {
		looked = map[string]bool{}
	}
	again := func(err error) {
		t := s.f.view.Topic([]byte(topic))
		if k := core.KindOf(err); k == core.Invalid || k == core.Denied { // it can never be there
			err, t = nil, nil
		}
		if err != nil || t != nil && t.Part(l.q.Group) != nil && s.f.queueAt(topic, l.q.Group, 0) == nil {
			s.pause(l) // it is there, and not at hand yet
			return
		}
		looked[topic] = true
		s.move(l, batches, looked)
	}
	if group, retry := strings.CutPrefix(topic, topology.RetryPrefix); retry && group != "" {
		s.f.view.Ensure(s.f.brokersOwn(topic, l.q.Group), again)
		return
	}
	s.f.core.Cluster().Sync(again)
}

// message reads a message of a level, and returns it with its topic.
func (s *schedule) message(l *level, at core.Offset, r *core.Record) (m *moved, topic string) {
	m = &moved{s: s, l: l, source: core.Forward{Stream: l.stream, Offset: at, Record: core.Record{Stamp: r.Stamp}}}
	m.content.read(nil, r, nil)
	return m, string(m.content.prop(wire.PropRealTopic))
}

// target returns the stream that stores a message on its own broker, or nil if the topic has none there.
func (m *moved) target() *core.Stream {
	t := m.s.f.view.Topic(m.content.prop(wire.PropRealTopic))
	if t == nil || t.Part(m.l.q.Group) == nil {
		return nil
	}
	id, _ := wire.ParseInt(m.content.prop(wire.PropRealQueue))
	return t.Part(m.l.q.Group).DeliveryQueue(int(id)).Stream.Load()
}

// deliver stores a message in its target, or else in the timer queue.
func (m *moved) deliver() {
	target := m.target()
	if target == nil {
		m.park()
		return
	}
	m.s.f.move(&m.source, forward.Target{Stream: target, Record: m.content.record(&slab{})[0]}, scheduleTimeout, func(err error) {
		if err != nil {
			m.park()
			return
		}
		m.stored()
	})
}

// park stores a message in the timer queue, where it is due immediately. If that fails too, it starts over.
func (m *moved) park() {
	f, due := m.s.f, m.content
	due.expires = f.clock().Wall
	f.moveToOwn(&m.source, topology.TimerTopic, m.l.q.Group, &due, scheduleTimeout, func(err error) {
		if err == nil {
			m.stored()
			return
		}
		f.after(moveRetryInterval, func(core.Now) {
			if m.s.current(m.l) {
				m.deliver()
			} else {
				m.s.release(m.l)
			}
		})
	})
}

// stored advances the level if this was the last message of its turn.
func (m *moved) stored() {
	m.s.mu.Lock()
	m.l.left--
	last := m.l.left == 0
	m.s.mu.Unlock()
	if last {
		m.s.placed(m.l, m.next)
	}
}

// placed notes the level's position and goes on.
func (s *schedule) placed(l *level, next core.Offset) {
	if next != l.next {
		r := offsetRecordIn(l.stream.History(), []byte(topology.ScheduleReader), l.q, next)
		s.f.offsets.append(core.Append{Records: []core.Record{r}})
	}
	s.mu.Lock()
	l.next = next
	l.reserved.Release()
	waits := l.due > 0
	if waits {
		l.busy = false
	}
	s.mu.Unlock()
	if !waits {
		s.read(l)
	}
}
