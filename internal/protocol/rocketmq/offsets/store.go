package offsets

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/position"
	"trine/internal/protocol/rocketmq/availability"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/store"
	"trine/internal/protocol/rocketmq/topology"
)

const (
	syncRetry = 100 * core.Millisecond
	// pendingCommitWait limits how long a query waits for commits that cannot be replicated. Clients time out after 3 s.
	pendingCommitWait = core.Second
)

// Store is a node's replica of all offsets. It is safe for concurrent use.
type Store struct {
	node      *env.Node
	available *availability.Tracker
	queues    *store.Store
	onCommit  func(group string, q *topology.Queue, offset core.Offset)

	stream  atomic.Pointer[front.LazyStream]
	loaded  atomic.Bool // the generations have been read since the stream was last replaced
	pending pendingCommits

	mu      sync.Mutex
	next    core.Offset                 // the records of the stream below it have been applied
	byGroup map[string]map[string]int64 // the offsets by group and queue key
	waiters []waiter

	histories map[string]core.Revision // by key, except for offsets in the original history
	numbers   map[string]uint32        // by key: the value of queueHeader
	orders    map[string]commitOrder   // by key
	ignored   map[string]bool          // the keys whose last record was outdated
	snapshots map[string][]byte        // by queue key: the value of SnapshotHeader

	truncations     map[core.StreamID]core.Truncation // the last one that was noticed in each queue
	rewindScheduled bool
}

// waiter is a call of Sync that waits until the stream has been read up to end.
type waiter struct {
	end  core.Offset
	done func(error)
}

// New returns a store that follows the stream once it exists. It calls onCommit for each UpdateConsumerOffset that it accepts.
func New(node *env.Node, available *availability.Tracker, queues *store.Store, onCommit func(string, *topology.Queue, core.Offset)) *Store {
	s := &Store{node: node, available: available, queues: queues, onCommit: onCommit, truncations: map[core.StreamID]core.Truncation{}}
	s.restart()
	return s
}

// restart discards all offsets and waits for a new stream. A link replaces the stream with a copy of the primary's.
func (s *Store) restart() {
	definition := core.Definition{Name: StreamName, Policy: core.Majority(3),
		Keep: core.Keep{Compact: true, TombstoneMs: 24 * 3600 * 1000, SegmentBytes: 16 << 20}}
	var stream *front.LazyStream
	stream = front.NewLazyStream(s.node.Core, definition, s.node.After, func() { s.follow(stream) })
	s.mu.Lock()
	waiters := s.waiters
	s.next, s.byGroup, s.waiters = 0, map[string]map[string]int64{}, nil
	s.histories, s.numbers, s.snapshots = map[string]core.Revision{}, map[string]uint32{}, map[string][]byte{}
	s.orders, s.ignored = map[string]commitOrder{}, map[string]bool{}
	s.stream.Store(stream)
	s.loaded.Store(false)
	s.mu.Unlock()
	s.load()
	for _, w := range waiters {
		s.Sync(w.done)
	}
}

// StreamChanged must be called for each change of one of RocketMQ's streams.
func (s *Store) StreamChanged(changed *core.Stream, deleted bool) {
	if changed.Name == StreamName {
		if id := s.stream.Load().ID(); deleted && id == changed.ID || !deleted && id != 0 && id != changed.ID {
			s.restart()
		}
		if !deleted {
			s.stream.Load().Found(changed.ID)
		}
	}
	if !deleted {
		s.NoticeTruncation(changed)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.truncations, changed.ID)
}

// follow applies the records of a stream until restart replaces it.
func (s *Store) follow(stream *front.LazyStream) {
	stream.Follow(func() (core.Offset, bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.next, s.stream.Load() == stream
	}, func(a *core.ReadAnswer, trimmed bool) {
		for _, done := range s.applyRead(stream, a, trimmed) {
			done(nil)
		}
	})
}

// applyRead applies the result of a read, and returns the callbacks of Sync that have waited for it.
func (s *Store) applyRead(stream *front.LazyStream, a *core.ReadAnswer, trimmed bool) (ready []func(error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stream.Load() != stream {
		return nil
	}
	if trimmed {
		s.next = a.Start
		return nil
	}
	var coder record.Coder
	defer coder.Close()
	for _, b := range a.Batches {
		h, err := record.Parse(b)
		if err != nil {
			break
		}
		err = coder.Each(b, record.UnpackedMax, func(at core.Offset, r *core.Record) bool {
			if at >= s.next {
				s.apply(at, r)
			}
			return true
		})
		if err != nil {
			s.node.Log.Error("failed to read consumer offsets", "base", h.Base, "err", err)
		}
		s.next = max(s.next, h.Next())
	}
	if len(a.Batches) == 0 {
		s.next = max(s.next, a.Committed) // compaction has removed the rest
	}
	s.waiters = slices.DeleteFunc(s.waiters, func(w waiter) bool {
		if w.end <= s.next {
			ready = append(ready, w.done)
		}
		return w.end <= s.next
	})
	return ready
}

// set stores or deletes the offset of a record. The caller holds s.mu.
func (s *Store) set(key string, r *core.Record) {
	group, queue, ok := strings.Cut(key, Separator)
	if !ok || group == "" {
		return
	}
	delete(s.histories, key)
	if history := position.HistoryOf(r); history != 0 {
		s.histories[key] = history
	}
	delete(s.numbers, key)
	if number, found := queueNumberOf(r); found {
		s.numbers[key] = number
	}
	if group == TransactionReader {
		delete(s.snapshots, queue)
		for _, h := range r.Headers {
			if h.Key == SnapshotHeader {
				s.snapshots[queue] = slices.Clone(h.Value)
			}
		}
	}
	if len(r.Value) != 8 {
		delete(s.byGroup[group], queue)
		if len(s.byGroup[group]) == 0 {
			delete(s.byGroup, group)
		}
		return
	}
	if s.byGroup[group] == nil {
		s.byGroup[group] = map[string]int64{}
	}
	s.byGroup[group][queue] = int64(binary.BigEndian.Uint64(r.Value))
}

// Sync calls done on the event loop once the store has all commits that were acknowledged before the call, and the offsets
// of every restore that was committed by then. Without it, the other methods can return outdated offsets.
func (s *Store) Sync(done func(error)) {
	s.node.Cluster().Sync(func(err error) {
		if err == nil && front.OffsetsPending(s.node.Cluster(), string(interop.Name), "") {
			s.node.After(syncRetry, func(core.Now) { s.Sync(done) })
			return
		}
		stream := s.node.Core.Streams().Lookup(StreamName)
		if err != nil || stream == nil {
			done(err)
			return
		}
		s.node.Core.Log().Find(core.Find{Stream: stream.ID, Kind: core.FindEnd}, func(end core.Found, err error) {
			s.mu.Lock()
			behind := err == nil && end.Offset > s.next
			if behind {
				s.waiters = append(s.waiters, waiter{end.Offset, done})
			}
			s.mu.Unlock()
			if !behind {
				done(err)
			}
		})
	})
}

// lookup returns a group's offset in a queue, and its history. The caller holds s.mu.
func (s *Store) lookup(group string, q *topology.Queue) (_ core.Offset, history core.Revision, known bool) {
	key := appendKey(nil, []byte(group), q)
	if number, recorded := s.numbers[string(key)]; recorded && number != q.Number {
		return 0, 0, false
	}
	offset, known := s.byGroup[group][string(key[len(group)+1:])]
	return core.Offset(offset), s.histories[string(key)], known
}

// Committed returns a group's offset in a queue as it is stored. Use Resolve to continue reading from it.
func (s *Store) Committed(group string, q *topology.Queue) (_ core.Offset, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	offset, _, known := s.lookup(group, q)
	return offset, known
}

// Position identifies the offset of a group in a queue.
type Position struct {
	Group string
	Queue *topology.Queue
}

// In returns all offsets in the given queues, including the broker's own.
func (s *Store) In(queues map[core.StreamID]*topology.Queue) map[Position]core.Offset {
	byKey, all := map[string]*topology.Queue{}, map[Position]core.Offset{}
	for _, q := range queues {
		byKey[queueKey(q)] = q
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for group, offsets := range s.byGroup {
		for key := range offsets {
			if q := byKey[key]; q != nil {
				if offset, _, known := s.lookup(group, q); known {
					all[Position{group, q}] = offset
				}
			}
		}
	}
	return all
}

// Consumed returns the groups that have offsets, each with its topics in ascending order.
func (s *Store) Consumed() map[string][]string {
	s.mu.Lock()
	groups := slices.Collect(maps.Keys(s.byGroup))
	s.mu.Unlock()
	all := map[string][]string{}
	for _, group := range groups { // one at a time, so that commits need not wait for all of them
		topics := map[string]bool{}
		s.ViewEntries(group, func(offsets map[string]int64) {
			for key := range offsets {
				topic, _, _ := strings.Cut(key, Separator)
				topics[topic] = true
			}
		})
		all[group] = slices.Sorted(maps.Keys(topics))
	}
	return all
}

// HasGroup reports whether a group has an offset.
func (s *Store) HasGroup(group string) (has bool) {
	s.ViewEntries(group, func(offsets map[string]int64) { has = offsets != nil })
	return has
}

// ViewEntries calls view with all values of a group by their keys. view must not keep or change the map, or call the store.
func (s *Store) ViewEntries(group string, view func(map[string]int64)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	view(s.byGroup[group])
}

// Snapshot returns the SnapshotHeader of TransactionReader's position in a queue, or nil.
func (s *Store) Snapshot(q *topology.Queue) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.snapshots[queueKey(q)]
}

// DeleteGroup deletes all offsets of a group.
func (s *Store) DeleteGroup(group string, done func(error)) { s.deleteMatching(group, "", done) }

// DeleteTopic deletes the offsets of all groups in a topic's queues on a broker.
func (s *Store) DeleteTopic(topic, broker string, done func(error)) {
	s.deleteMatching("", topic+Separator+broker+Separator, done)
}

// deleteMatching deletes the offsets whose queue keys have a prefix. An empty group means all groups.
func (s *Store) deleteMatching(group, prefix string, done func(error)) {
	var tombstones []core.Record
	s.mu.Lock()
	groups := s.byGroup
	if group != "" {
		groups = map[string]map[string]int64{group: s.byGroup[group]}
	}
	for name, offsets := range groups {
		for key := range offsets {
			if strings.HasPrefix(key, prefix) {
				tombstones = append(tombstones, Tombstone(name, key))
			}
		}
	}
	s.mu.Unlock()
	if len(tombstones) == 0 {
		done(nil)
		return
	}
	slices.SortFunc(tombstones, func(a, b core.Record) int { return bytes.Compare(a.Key, b.Key) })
	s.Append(tombstones, done)
}

// Append appends records to the stream, which it creates if necessary. It passes the result to each function in done, but
// never before it returns.
func (s *Store) Append(records []core.Record, done ...func(error)) {
	a := core.Append{Records: records}
	if len(done) > 0 {
		a.To = env.Callbacks(done)
	}
	s.submit(a)
}

func (s *Store) submit(a core.Append) {
	a.Ack, a.Origin = core.AckCommit, core.OriginClient
	if stream := s.stream.Load(); stream.ID() != 0 || !s.node.ReadOnly() {
		stream.Append(a)
	} else if a.To != nil { // not at once, because the caller may hold a lock
		err := core.Fail("commit offsets", core.NotWritable, "this cluster is not the primary; see trine link status")
		s.node.After(0, func(core.Now) { a.To.Appended(a.Token, core.Appended{}, err) })
	}
}

// commit is like Append, and makes queries on this node wait for the result.
func (s *Store) commit(records []core.Record, done ...func(error)) {
	s.Append(records, append(done, s.pending.begin())...)
}

// pendingCommits lets a query wait for the commits that this node has already received. Clients commit one-way when they
// shut down or give up a queue, and the next consumer queries the offset at once. RocketMQ applies a commit on arrival,
// so that consumer does not receive the messages again.
type pendingCommits struct {
	mu sync.Mutex
	// newest holds the queries that wait for the most recent append, or is nil if that append has completed. Appends
	// complete in order.
	newest *[]func()
}

// begin registers an append, and returns the function to call when it has completed.
func (p *pendingCommits) begin() func(error) {
	waiting := new([]func())
	p.mu.Lock()
	defer p.mu.Unlock()
	p.newest = waiting
	return func(error) {
		p.mu.Lock()
		if p.newest == waiting {
			p.newest = nil
		}
		p.mu.Unlock()
		for _, do := range *waiting {
			do()
		}
	}
}

// afterPendingCommits calls do when the commits received so far have completed, or after pendingCommitWait.
func (s *Store) afterPendingCommits(do func()) {
	p := &s.pending
	p.mu.Lock()
	if p.newest == nil {
		p.mu.Unlock()
		do()
		return
	}
	once := sync.OnceFunc(do)
	*p.newest = append(*p.newest, once)
	p.mu.Unlock()
	s.node.After(pendingCommitWait, func(core.Now) { once() })
}
