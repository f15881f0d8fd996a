package model

import (
	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
)

// batch collects a connection's appends and settlements until Flush, and tracks their results.
type batch struct {
	appends  []core.Append
	open     []*group    // of appends, in the same order
	settling []*Consumer // consumers with verdicts

	latest map[core.StreamID]int // the index of each stream's last append; nil up to appendsScannedMax appends

	bodyBytes int  // of the messages since the last Flush, each counted once
	owed      int  // the charges of all groups
	orphaned  bool // the socket has closed

	spare        [][]core.Record // empty slices of completed appends
	spareRecords int             // their total capacity

	groups     []*group // indexed by token
	freeTokens []uint64
	lastNumber uint64
	inFlight   int // groups without a result
	barriers   []*barrier
}

// group waits for the result of one append or settlement.
type group struct {
	number    uint64 // in order of creation
	token     uint64
	inFlight  bool
	queue     *Queue    // nil for a settlement
	consumer  *Consumer // nil for an append
	bytes     int       // of its messages
	owed      int       // charged to the connection, in addition to shared
	shared    *sharedCharge
	aside     asidePart
	messages  int
	flushedAt core.Time
	waiters   []waiter
	records   []core.Record              // of appendRecord
	overflow  *core.Record               // the only record, if a refusal may dead-letter it
	done      func(core.Appended, error) // of Publisher.Append
}

// waiter is a message that needs an Outcome.
type waiter struct {
	publisher *Publisher
	seq       uint64
}

// The limits of one append, which becomes one record batch.
const (
	appendBytesMax   = 256 << 10
	appendRecordsMax = 1024
)

// appendsScannedMax is the number of appends up to which a scan is cheaper than a map. Without the map, a message for
// many queues would take quadratic time.
const appendsScannedMax = 32

// lastAppend returns the index of the last append to a stream, or -1 if there is none.
func (b *batch) lastAppend(s core.StreamID) int {
	if b.latest == nil {
		i := len(b.appends) - 1
		for i >= 0 && b.appends[i].Stream != s {
			i--
		}
		return i
	}
	if i, ok := b.latest[s]; ok {
		return i
	}
	return -1
}

// indexLastAppend must be called after an append was added.
func (b *batch) indexLastAppend() {
	from := len(b.appends) - 1
	if from < appendsScannedMax {
		return
	}
	if b.latest == nil {
		b.latest, from = map[core.StreamID]int{}, 0
	}
	for i := from; i < len(b.appends); i++ {
		b.latest[b.appends[i].Stream] = i
	}
}

func (b *batch) newGroup() *group {
	var g *group
	if n := len(b.freeTokens); n > 0 {
		g = b.groups[b.freeTokens[n-1]]
		b.freeTokens = b.freeTokens[:n-1]
	} else {
		g = &group{token: uint64(len(b.groups))}
		b.groups = append(b.groups, g)
	}
	b.lastNumber++
	b.inFlight++
	g.number, g.inFlight = b.lastNumber, true
	return g
}

// spareRecordsMax limits the memory that a connection keeps for the records of later appends.
const spareRecordsMax = 512

// newRecords returns a slice that contains only r, if possible in the memory of an earlier append.
func (b *batch) newRecords(r core.Record) []core.Record {
	last := len(b.spare) - 1
	if last < 0 {
		return []core.Record{r}
	}
	records := b.spare[last]
	b.spare[last], b.spare, b.spareRecords = nil, b.spare[:last], b.spareRecords-cap(records)
	return append(records, r)
}

// release frees a group that has its result. The broker API no longer uses its records then.
func (b *batch) release(g *group) {
	if n := cap(g.records); n > 1 && b.spareRecords+n <= spareRecordsMax { // most idle clients have sent single messages
		b.spare, b.spareRecords = append(b.spare, core.Emptied(g.records)), b.spareRecords+n
	}
	clear(g.waiters)
	*g = group{token: g.token, waiters: g.waiters[:0]}
	b.freeTokens = append(b.freeTokens, g.token)
	b.inFlight--
}

// urgency says how long a record may wait for later ones.
type urgency uint8

const (
	urgent    urgency = iota // its publisher waits for it
	patient                  // it may be flushed to disk with later records; see core.Append.Patient
	lingering                // it may also be replicated with them; see core.Append.Linger
)

// appendRecord adds a record to the batch, and returns its group. A queue that rejects messages at its length limit
// gets one append per record, because each needs its own result.
func (c *Client) appendRecord(q *Queue, r core.Record, u urgency) *group {
	b, rejects := &c.batch, q.Refuses()
	if q.Stream.Queue == nil { // a stream's consumers wait for the disk
		u = urgent
	}
	if i := b.lastAppend(q.Stream.ID); i >= 0 && !rejects {
		a, g := &b.appends[i], b.open[i]
		if g.bytes+len(r.Value) <= appendBytesMax && len(a.Records) < appendRecordsMax && g.done == nil {
			g.records = append(g.records, r)
			a.Records = g.records
			a.Patient, a.Linger = a.Patient && u >= patient, a.Linger && u == lingering
			g.add(1, len(r.Value))
			return g
		}
	}
	records := b.newRecords(r)
	g := c.startAppend(q, core.Append{Records: records, Patient: u >= patient, Linger: u == lingering})
	g.records = records
	if rejects && q.Stream.Queue.ForwardTo != nil {
		g.overflow = new(r)
	}
	g.add(1, len(r.Value))
	return g
}

// relayWait is how long a message for a relay counts toward its publisher's limit of unstored bytes. Without it, a silent
// node would stop publishers for its whole suspension.
const relayWait = core.Second

// appendToRelay adds a record for a relay. No Outcome waits for its result. A relay on a suspended node misses it.
func (c *Client) appendToRelay(q *Queue, r core.Record) {
	if !q.Homeless() || c.broker.isLocal(q) {
		c.admitRecord(q, r, patient)
	}
}

func (c *Client) startAppend(q *Queue, a core.Append) *group {
	if q.Relay {
		a.WaitMax = relayWait
	}
	a.Origin = core.OriginClient
	if c.MovesMessages && !q.Transient() {
		a.Origin = core.OriginMoved
	}
	b := &c.batch
	g := b.newGroup()
	g.queue = q
	a.Stream, a.Ack, a.To, a.Token = q.Stream.ID, core.AckCommit, (*receiver)(c), g.token
	b.appends, b.open = append(b.appends, a), append(b.open, g)
	b.indexLastAppend()
	return g
}

func (g *group) add(messages, size int) {
	size += messages * core.EntryOverhead
	g.messages += messages
	g.bytes += size
}

// Flush submits the collected publishes and settlements.
func (c *Client) Flush() {
	b := &c.batch
	if len(b.appends) > 0 {
		now := c.wire.Now().Mono
		for _, g := range b.open {
			g.flushedAt = now
			g.queue.Tally.Add(topology.Published, uint64(g.messages))
			c.noteTarget(g.queue, now)
		}
		c.chargeOpenGroups()
		appends := b.appends
		clear(b.open)
		b.appends, b.open, b.latest = nil, b.open[:0], nil
		c.watchStalls(now)
		c.broker.core.Log().Append(appends)
	}
	b.bodyBytes = 0
	if len(b.settling) > 0 {
		settles := make([]core.Settle, len(b.settling))
		for i, cs := range b.settling {
			g := b.newGroup()
			g.consumer = cs
			settles[i] = core.Settle{Stream: cs.Queue.Stream.ID, Consumer: cs.ID, Verdicts: cs.verdicts,
				To: (*receiver)(c), Token: g.token}
			cs.verdicts = nil
		}
		clear(b.settling)
		b.settling = b.settling[:0]
		c.broker.core.Queue().Settle(settles)
	}
}

// receiver implements core.Appender and core.Settler for a Client.
type receiver Client

func (r *receiver) Appended(token uint64, result core.Appended, err error) {
	c, b := (*Client)(r), r.broker
	c.wire.Lock()
	defer c.wire.Unlock()
	g := c.batch.groups[token]
	core.Assert(g.inFlight, "append completed twice")
	c.uncharge(g)
	if g.aside.charge > 0 {
		c.releaseAside(g, err)
	}
	if err != nil && core.KindOf(err) == core.Unknown && len(g.records) > len(g.waiters) && !g.queue.Relay {
		c.logDropped(g.queue, len(g.records)-len(g.waiters), err)
	}
	if err == nil {
		b.opts.Traffic.InUnsized(g.queue.Stream.ID, g.messages, g.bytes-g.messages*core.EntryOverhead)
		b.opts.Traffic.Committed(c.wire.Now().Mono - g.flushedAt)
	}
	reported := g.done != nil || len(g.waiters) > 0 && c.active()
	if g.done != nil {
		g.done(result, err)
	} else if reported {
		g.answerWaiters(err)
	}
	if err != nil && g.overflow != nil {
		b.forwarder.deadLetterOverflow(g.queue, *g.overflow, err)
	}
	if err == nil && g.queue.Store == topology.History {
		b.forwarder.trimHistory(g.queue, result)
	}
	if c.finishGroup(g) || reported {
		c.Flush()
		c.wire.Wake()
	}
}

// answerWaiters reports the outcomes once for each run of messages from the same publisher.
func (g *group) answerWaiters(err error) {
	for i, w := range g.waiters {
		if w.publisher.closed {
			continue
		}
		w.publisher.confirms.answer(w.seq, g.queue, err)
		if i+1 == len(g.waiters) || g.waiters[i+1].publisher != w.publisher {
			w.publisher.reportOutcomes()
		}
	}
}

func (r *receiver) Settled(token uint64, _ error) {
	c := (*Client)(r)
	c.wire.Lock()
	defer c.wire.Unlock()
	g := c.batch.groups[token]
	core.Assert(g.inFlight, "settlement completed twice")
	if c.finishGroup(g) {
		c.Flush()
		c.wire.Wake()
	}
}

// finishGroup releases a group, and runs the barriers that have waited only for it. It reports whether there were any.
func (c *Client) finishGroup(g *group) bool {
	b := &c.batch
	waiting := b.barriers[:0]
	var passed []*barrier
	for _, barrier := range b.barriers {
		if g.number <= barrier.last && barrier.selects(g) {
			barrier.left--
		}
		if barrier.left == 0 {
			passed = append(passed, barrier)
		} else {
			waiting = append(waiting, barrier)
		}
	}
	clear(b.barriers[len(waiting):])
	b.barriers = waiting
	b.release(g)
	for _, barrier := range passed {
		barrier.then()
	}
	return len(passed) > 0
}
