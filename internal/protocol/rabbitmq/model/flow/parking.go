package flow

import (
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model/batch"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/util/memory"
)

const (
	// parkedBytesMax is how much a connection with consumers can park for one queue before it is no longer read.
	parkedBytesMax = 4 << 20
	// The memory of a parked record without its data, and of the connection that a parkedQueue may outlive.
	parkedRecordOverhead, parkedQueueOverhead = 256, memory.Small

	orphanCheckInterval = time.Second
)

// parkedQueue contains a connection's unconfirmed messages for a queue that lacks disk space or memory. The first ones
// may be charged to memory.Retries. Any others stop the socket, so they are limited to the input that had already arrived.
type parkedQueue struct {
	queue   *topology.Queue
	cause   error
	records []core.Record
	charged int // the number of records
	bytes   int // their charge
}

// park keeps a record that checkQueue has refused. If the queue lacks memory, a connection with consumers is still read
// for as long as possible, because its acknowledgments may free that memory.
func (c *Conn) park(q *topology.Queue, r core.Record, cause error) {
	a, account := &c.alarm, c.node.account
	size := r.SizeBound() + parkedRecordOverhead
	p := a.parked[q.Stream.ID]
	if p == nil {
		if a.parked == nil {
			a.parked = map[core.StreamID]*parkedQueue{}
		}
		p = &parkedQueue{queue: q, cause: cause}
		a.parked[q.Stream.ID] = p
		size += parkedQueueOverhead
	}
	// Parked records have no time limit, so they leave half of the memory to queues that are failing over.
	fits := p.bytes+size <= parkedBytesMax && account.Available(memory.Retries)-size >= account.Limit(memory.Retries)/2
	if fits && (cause == ErrBacklogFull || cause == ErrLimitReached && c.client.HasConsumers()) && !c.Parked() {
		account.Add(memory.Retries, size)
		r = message.Detach(r)
		p.charged++
		p.bytes += size
	} else {
		a.uncharged++
		c.updateHold()
	}
	p.records = append(p.records, r)
}

// releaseParked stores the parked records whose alarms have ended. It drops those whose queues were deleted.
func (c *Conn) releaseParked() {
	a := &c.alarm
	for id, p := range a.parked {
		if s := c.node.core.Streams().Lookup(p.queue.Stream.Name); s != nil && s.ID == id {
			if len(a.disks) > 0 || slices.Contains(a.backlogs, id) || slices.Contains(a.limited, id) {
				continue
			}
			for i := range p.records {
				c.batch.Add(p.queue, &p.records[i], batch.Urgent)
			}
		}
		c.node.account.Add(memory.Retries, -p.bytes)
		a.uncharged -= len(p.records) - p.charged
		delete(a.parked, id)
	}
}

// orphanParked keeps the charged records after their socket has closed, because the client may have closed it in the
// belief that they were stored. It drops the others.
func (c *Conn) orphanParked() {
	a := &c.alarm
	for id, p := range a.parked {
		if dropped := len(p.records) - p.charged; dropped > 0 {
			c.logDropped(p.queue, dropped, p.cause)
		}
		p.records = slices.Delete(p.records, p.charged, len(p.records))
		if p.charged == 0 {
			delete(a.parked, id)
		}
	}
	a.uncharged = 0
	c.watchOrphans()
}

// watchOrphans replaces the ticks of a closed socket while records are parked.
func (c *Conn) watchOrphans() {
	if len(c.alarm.parked) == 0 {
		return
	}
	time.AfterFunc(orphanCheckInterval, c.client.Locked(func() {
		c.checkAlarms(c.wire.Now().Mono)
		c.watchOrphans()
	}))
}
