package delay

import (
	"strings"
	"sync"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/message"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/store"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/util/memory"
)

const (
	levelReadBytes  = 256 << 10
	levelRetryDelay = 200 * core.Millisecond
	// moveTimeout is how long a level waits for a queue that does not respond. That queue may then get the messages in
	// flight twice.
	moveTimeout = 10 * core.Second
)

// Levels delivers the messages of the delay levels that this node leads. Each level repeats these steps:
//
//	load the position ──▶ read ──▶ move the due messages ──▶ store the position ──▶ wait until the head is due
//	                       ▲                                                                     │
//	                       └─────────────────────────────────────────────────────────────────────┘
type Levels struct {
	node      *env.Node
	store     *store.Store
	positions *offsets.Store

	mu     sync.Mutex
	levels map[string]*level // by stream name
}

// level is one queue of topology.ScheduleTopic during one leadership of this node.
type level struct {
	queue    *topology.Queue
	stream   *core.Stream // when the leadership began
	settings *topology.Settings

	busy     bool        // a step is in progress
	next     core.Offset // the first message that has not been moved; -1 until the position is loaded
	end      core.Offset // of the queue, at the last read
	headDue  core.Stamp  // when the message at next is due; 0 if that is unknown
	readAt   core.Stamp  // when headDue was computed
	inFlight int
	reserved memory.Reservation // for the messages in flight

	// The messages below presentEnd were stored by presentAt, whatever their timestamps say.
	presentEnd core.Offset
	presentAt  core.Stamp
}

// delayStart returns when the delay of a message began. If its timestamp lies in the future, the delay begins now for
// all messages in the level, so that they wait together.
func (l *level) delayStart(now core.Now, at core.Offset, stored core.Stamp) core.Stamp {
	if at < l.presentEnd {
		stored = min(stored, l.presentAt)
	}
	if stored > now.Wall+core.ClockTolerance {
		l.presentEnd, l.presentAt = l.end, now.Wall
		return now.Wall
	}
	return stored
}

// NewLevels returns the delay levels of a node.
func NewLevels(node *env.Node, queues *store.Store, positions *offsets.Store) *Levels {
	return &Levels{node: node, store: queues, positions: positions, levels: map[string]*level{}}
}

// Tick follows changes of leadership, and starts the levels that are due. Call it regularly.
func (ls *Levels) Tick(now core.Now) {
	t := ls.node.View.Topic([]byte(topology.ScheduleTopic))
	if t == nil {
		return
	}
	self, inactive := ls.node.ID(), ls.node.View.Inactive()
	var due []*level
	ls.mu.Lock()
	for _, p := range t.Parts {
		for _, q := range p.Queues {
			stream := q.Stream.Load()
			if stream == nil || stream.Leader != self || inactive {
				delete(ls.levels, q.Name)
				continue
			}
			l := ls.levels[q.Name]
			if l == nil || l.stream.Epoch != stream.Epoch || l.queue != q {
				l = &level{queue: q, stream: stream, next: -1}
				ls.levels[q.Name] = l
			}
			if settings := ls.node.View.Group(q.Group).Settings; l.settings != settings {
				l.settings, l.headDue = settings, 0 // the level's delay may have changed
			}
			if !l.busy && (l.headDue <= now.Wall || now.Wall < l.readAt-core.ClockTolerance) { // or the clock has stepped back
				l.busy = true
				due = append(due, l)
			}
		}
	}
	ls.mu.Unlock()
	for _, l := range due {
		ls.start(l)
	}
}

// start reads a level, after loading its position if necessary.
func (ls *Levels) start(l *level) {
	if l.next >= 0 {
		ls.read(l)
		return
	}
	ls.positions.SyncAndResolve(topology.ScheduleReader, l.queue, func(next core.Offset, _ bool, err error) {
		if err != nil {
			ls.retryLater(l)
			return
		}
		ls.mu.Lock()
		l.next = next
		ls.mu.Unlock()
		ls.read(l)
	})
}

// retryLater ends the current step, and lets a later Tick start the level again.
func (ls *Levels) retryLater(l *level) {
	ls.releaseMemory(l)
	ls.node.After(levelRetryDelay, func(core.Now) {
		ls.mu.Lock()
		defer ls.mu.Unlock()
		l.busy = false
	})
}

func (ls *Levels) releaseMemory(l *level) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l.reserved.Release()
}

// leads reports whether the leadership of l continues.
func (ls *Levels) leads(l *level) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.levels[l.queue.Name] == l
}

// read waits for the level's next messages, and passes them to moveDue.
func (ls *Levels) read(l *level) {
	stream := l.queue.Stream.Load()
	if stream == nil || !ls.leads(l) {
		return
	}
	r := core.Read{Parts: []core.ReadPart{{Stream: stream.ID, From: l.next, BytesMax: levelReadBytes}},
		BytesMin: 1, BytesMax: levelReadBytes, Wait: 20 * core.Second}
	ls.store.Read(r, func(a *core.ReadAnswer, reserved memory.Reservation) {
		defer reserved.Release()
		switch {
		case core.KindOf(a.Err) == core.OutOfRange && l.next < a.Start:
			l.next = a.Start
			ls.read(l)
		case a.Err != nil:
			ls.retryLater(l)
		case len(a.Batches) == 0:
			ls.read(l)
		default:
			l.end, l.reserved, reserved = a.Committed, reserved, l.reserved
			ls.moveDue(l, a.Batches, map[string]bool{})
		}
	})
}

// dueMessage is a message of a level on its way to its topic.
type dueMessage struct {
	message.Message
	level     *level
	source    core.Forward
	levelNext core.Offset // the level's position once all messages in flight are stored
}

// moveDue moves the messages in batches that are due. lookedUp has the topics that lookUpTopic has been called for. If one of
// those is unknown, it was deleted, and its messages are dropped.
func (ls *Levels) moveDue(l *level, batches [][]byte, lookedUp map[string]bool) {
	now, settings := ls.node.Cluster().Now(), ls.node.View.Group(l.queue.Group).Settings
	var due []*dueMessage
	next, headDue, unknownTopic := l.next, core.Stamp(0), ""
	for i := 0; i < len(batches) && headDue == 0 && unknownTopic == ""; i++ {
		err := record.Each(batches[i], record.UnpackedMax, func(at core.Offset, r *core.Record) bool {
			if at < next {
				return true
			}
			start := l.delayStart(now, at, r.Stamp)
			if t := start + core.Stamp(settings.Delay(l.queue.ID, start)); t > now.Wall {
				headDue = t
				return false
			}
			m := &dueMessage{level: l, source: core.Forward{Stream: l.stream, Offset: at, Record: core.Record{Stamp: r.Stamp}}}
			m.Decode(nil, r, nil)
			topic, _ := m.Destination()
			if ls.target(m) == nil && !lookedUp[topic] {
				unknownTopic = topic
				return false
			}
			next = at + 1
			if ls.node.View.Topic([]byte(topic)) != nil {
				due = append(due, m)
			} else {
				ls.node.Log.Warn("dropped delayed message for deleted topic", "topic", topic, "group", l.queue.Group)
			}
			return true
		})
		if err != nil {
			ls.node.Log.Error("failed to read delayed messages", "stream", l.queue.Name, "err", err)
		}
	}
	if unknownTopic != "" {
		lookedUp[unknownTopic] = true
		ls.lookUpTopic(l, unknownTopic, func() { ls.moveDue(l, batches, lookedUp) })
		return
	}
	ls.mu.Lock()
	l.headDue, l.readAt, l.inFlight = headDue, now.Wall, len(due)
	ls.mu.Unlock()
	if len(due) == 0 {
		ls.advance(l, next)
	}
	for _, m := range due {
		m.levelNext = next
		ls.move(m)
	}
}

// lookUpTopic brings this node's metadata up to date for a topic that it does not know, and creates the topic if it is a retry
// topic. It then calls done, or retries the level later.
func (ls *Levels) lookUpTopic(l *level, topic string, done func()) {
	finish := func(err error) {
		t, broker := ls.node.View.Topic([]byte(topic)), l.queue.Group
		switch kind := core.KindOf(err); {
		case kind == core.Invalid || kind == core.Denied: // the topic can never exist
			done()
		case err != nil, t != nil && t.Part(broker) != nil && ls.store.Queue(topic, broker, 0) == nil: // its streams are not known yet
			ls.retryLater(l)
		default:
			done()
		}
	}
	if group, isRetry := strings.CutPrefix(topic, topology.RetryPrefix); isRetry && group != "" {
		ls.store.CreateTopic(topic, l.queue.Group, finish)
		return
	}
	ls.node.Cluster().Sync(finish)
}

// target returns the stream for a message on its level's broker, or nil if its topic has none there.
func (ls *Levels) target(m *dueMessage) *core.Stream {
	topic, id := m.Destination()
	t := ls.node.View.Topic([]byte(topic))
	if t == nil || t.Part(m.level.queue.Group) == nil {
		return nil
	}
	return t.Part(m.level.queue.Group).DeliveryQueue(id).Stream.Load()
}

// move stores a message in its topic, or else in the timer queue.
func (ls *Levels) move(m *dueMessage) {
	target := ls.target(m)
	if target == nil {
		ls.moveToTimer(m)
		return
	}
	ls.store.Move(&m.source, target, m.Record(), moveTimeout, func(err error) {
		if err != nil {
			ls.moveToTimer(m)
			return
		}
		ls.moved(m)
	})
}

// moveToTimer stores a message in the timer queue, where it is due immediately. If that fails too, it starts over.
func (ls *Levels) moveToTimer(m *dueMessage) {
	overdue := m.Message
	overdue.Expires = ls.node.LastTick().Wall
	ls.store.MoveToTopic(&m.source, topology.TimerTopic, m.level.queue.Group, &overdue, moveTimeout, func(err error) {
		if err == nil {
			ls.moved(m)
			return
		}
		ls.node.After(store.MoveRetryInterval, func(core.Now) {
			if ls.leads(m.level) {
				ls.move(m)
			} else {
				ls.releaseMemory(m.level)
			}
		})
	})
}

// moved advances the level if m was its last message in flight.
func (ls *Levels) moved(m *dueMessage) {
	ls.mu.Lock()
	m.level.inFlight--
	last := m.level.inFlight == 0
	ls.mu.Unlock()
	if last {
		ls.advance(m.level, m.levelNext)
	}
}

// advance stores the level's position. It reads on, unless the next message is known not to be due yet.
func (ls *Levels) advance(l *level, next core.Offset) {
	if next != l.next {
		ls.positions.Append([]core.Record{offsets.RecordIn(l.stream.History(), []byte(topology.ScheduleReader), l.queue, next)})
	}
	ls.mu.Lock()
	waits := l.headDue > 0
	l.next, l.busy = next, !waits
	l.reserved.Release()
	ls.mu.Unlock()
	if !waits {
		ls.read(l)
	}
}
