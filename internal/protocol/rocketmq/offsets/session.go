package offsets

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/conn"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// Requests lists the requests that this package handles.
var Requests = []request.Row[func(*Session, core.Now)]{
	{Code: wire.QueryConsumerOffset, Permission: request.TopicAndGroup("topic", "consumerGroup", auth.Describe), Handler: (*Session).query},
	{Code: wire.UpdateConsumerOffset, Permission: request.Consume, Handler: (*Session).update},
}

// pullCommitDelay is how long the offsets in pull requests are batched. A lagging consumer pulls thousands of times per
// second, and clients also commit their offsets explicitly.
const pullCommitDelay = 100 * core.Millisecond

// Finder looks up a position in a queue for a request. It calls found with the connection's lock held, or fails the request.
type Finder interface {
	Find(a remoting.Ask, q *topology.Queue, find core.Find, found func(core.Found))
}

// Session is the state of one connection, whose lock guards it.
type Session struct {
	store  *Store
	conn   *conn.Conn
	finder Finder

	batch          batch
	flushScheduled bool // for the offsets in pull requests
	readers        map[Position]*Reader
}

// batch is the commits that have not been appended yet.
type batch struct {
	records []core.Record
	done    []func(error)
	urgent  bool // not all of them come from pull requests
}

// add adds a commit, which replaces an earlier one with the same key.
func (b *batch) add(r core.Record) {
	if i := slices.IndexFunc(b.records, func(old core.Record) bool { return bytes.Equal(old.Key, r.Key) }); i >= 0 {
		b.records[i] = r
	} else {
		b.records = append(b.records, r)
	}
}

// Reader is what a connection remembers of a group's pulls from one queue.
type Reader struct {
	lastPull       core.Time
	verified       bool // the offset of an earlier pull was valid in the history that began with epoch
	epoch          core.Epoch
	announcedReset uint64 // the generation of the last reset that was announced in a response
}

// History returns the epoch of the last call of SetHistory, and whether there was one.
func (r *Reader) History() (_ core.Epoch, verified bool) { return r.epoch, r.verified }

// SetHistory records that a pull's offset was valid in the history that began with an epoch.
func (r *Reader) SetHistory(epoch core.Epoch) { r.epoch, r.verified = epoch, true }

// NewSession returns the session of a new connection.
func (s *Store) NewSession(c *conn.Conn, finder Finder) Session {
	return Session{store: s, conn: c, finder: finder}
}

// RecordPull returns the reader for a pull, and reports whether it is new.
func (c *Session) RecordPull(p Position, now core.Time) (r *Reader, created bool) {
	if r = c.readers[p]; r == nil {
		r, created = &Reader{}, true
		if c.readers == nil {
			c.readers = map[Position]*Reader{}
		}
		if len(c.readers) < socket.ReadsMax {
			c.readers[p] = r
		}
	}
	r.lastPull = now
	return r, created
}

// HasReaders reports whether the connection remembers a pull.
func (c *Session) HasReaders() bool { return len(c.readers) > 0 }

// ActiveReaders describes the readers that have pulled since a time, and forgets the others.
func (c *Session) ActiveReaders(since core.Time) (active []socket.Reading) {
	maps.DeleteFunc(c.readers, func(_ Position, r *Reader) bool { return r.lastPull < since })
	for p := range c.readers {
		active = append(active, socket.Reading{Name: p.Queue.Topic, Group: p.Group, Broker: p.Queue.Group, Partition: p.Queue.ID})
	}
	return active
}

// query handles QueryConsumerOffset. It responds with a group's offset in a queue, including all commits that were
// acknowledged by any node or received by this one. As in RocketMQ, a group without an offset starts at 0 if the queue
// still has its first message, unless the request sets setZeroIfNotFound to false.
func (c *Session) query(core.Now) {
	q := c.conn.RequestedQueue()
	if q == nil {
		return
	}
	group, a := c.conn.Cmd.Str("consumerGroup"), c.conn.Ask()
	defaultToZero := c.conn.Cmd.Str("setZeroIfNotFound") != "false"
	notFound := func() {
		c.conn.FailTo(a, wire.QueryNotFound, "offset not found; the group may be consuming for the first time")
	}
	respond := func(offset core.Offset, known bool, err error) {
		c.conn.Locked(func(core.Now) {
			switch {
			case err != nil: // not QUERY_NOT_FOUND, after which the client would skip to the end of the queue
				c.conn.FailTo(a, wire.SystemError, err.Error())
			case known:
				c.conn.ReplyOffset(a, offset)
			case !defaultToZero:
				notFound()
			default:
				c.finder.Find(a, q, core.Find{Kind: core.FindStart}, func(start core.Found) {
					if start.Offset > 0 {
						notFound()
						return
					}
					c.conn.ReplyOffset(a, 0)
				})
			}
		})
	}
	c.Flush() // a commit may have arrived together with this query, or with a recent pull
	c.store.afterPendingCommits(func() { c.store.SyncAndResolve(group, q, respond) })
}

// update handles UpdateConsumerOffset. It commits a group's offset in a queue, and responds when that is replicated. It
// ignores a negative offset, which some clients send for queues that they have not started, and commits during a pending
// reset.
func (c *Session) update(core.Now) {
	q := c.conn.RequestedQueue()
	if q == nil {
		return
	}
	group, offset, a := c.conn.Cmd.Get("consumerGroup"), core.Offset(c.conn.Cmd.Int("commitOffset", -1)), c.conn.Ask()
	if offset < 0 || len(group) == 0 {
		c.conn.OK()
		return
	}
	if !topology.NamesGroup(group) {
		c.conn.Fail(wire.GroupNotExist, fmt.Sprintf("Group %.255s not exist!", group))
		return
	}
	if !c.store.knowsGenerations() || !c.InCurrentHistory(group, q) {
		c.store.commitInStoredHistory(string(group), q, offset, func(err error) { c.conn.Finish(a, err) })
		return
	}
	order := c.store.orderOf(group, q)
	if order.resetPending() { // RocketMQ also reports success
		c.conn.OK()
		return
	}
	c.store.onCommit(string(group), q, offset)
	c.add(c.store.withOrder(Record(group, q, offset), commitOrder{generation: order.generation}))
	if !a.Oneway {
		c.batch.done = append(c.batch.done, func(err error) { c.conn.Finish(a, err) })
	}
}

// CommitWithPull commits the offset in a pull request within pullCommitDelay. It ignores one that may be outdated.
func (c *Session) CommitWithPull(now core.Now, group []byte, q *topology.Queue, offset core.Offset) {
	order := c.store.orderOf(group, q)
	if order.resetPending() || !c.store.knowsGenerations() || !c.InCurrentHistory(group, q) {
		return
	}
	c.batch.add(c.store.withOrder(Record(group, q, offset), commitOrder{generation: order.generation}))
	if !c.flushScheduled {
		c.flushScheduled = true
		c.conn.At(now.Mono+pullCommitDelay, func(core.Now) {
			c.flushScheduled = false
			c.Flush()
		})
	}
}

// add adds a commit that the next FlushUrgent appends.
func (c *Session) add(r core.Record) {
	c.batch.add(r)
	c.batch.urgent = true
}

// FlushUrgent calls Flush, unless all batched commits come from pull requests.
func (c *Session) FlushUrgent() {
	if c.batch.urgent {
		c.Flush()
	}
}

// Flush appends the batched commits. Most clients do not wait for the result, so the commits count against the
// connection's pending bytes until they are replicated.
func (c *Session) Flush() {
	size := 0
	for _, r := range c.batch.records {
		size += len(r.Key) + len(r.Value) + core.EntryOverhead
	}
	if owed := size; owed > 0 {
		c.conn.W.Owe(owed)
		c.batch.done = append(c.batch.done, func(error) { c.conn.Locked(func(core.Now) { c.conn.W.Owe(-owed) }) })
		c.submit()
	}
}

// Close appends the batched commits of a connection that has ended.
func (c *Session) Close() { c.submit() }

func (c *Session) submit() {
	if b := c.batch; len(b.records) > 0 {
		c.batch = batch{}
		c.store.commit(b.records, b.done...)
	}
}
