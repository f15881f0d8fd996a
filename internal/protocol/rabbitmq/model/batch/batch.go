package batch

import (
	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
)

// Batch collects a connection's appends and settlements, and tracks them until they have a result. The zero value is empty.
type Batch struct {
	appends  []core.Append
	open     []*Group   // of appends, in the same order
	settling []Consumer // consumers with verdicts

	latest map[core.StreamID]int // the index of each stream's last append; nil up to appendsScannedMax appends

	spare        [][]core.Record // empty slices of completed appends
	spareRecords int             // their total capacity

	groups     []*Group // indexed by token
	freeTokens []uint64
	lastNumber uint64
	inFlight   int // groups without a result
	barriers   []*Barrier
}

// Group waits for the result of one append or settlement. Only this package changes its fields.
type Group struct {
	Token     uint64          // small, and unique among the groups without a result
	Queue     *topology.Queue // nil for a settlement
	Consumer  Consumer        // nil for an append
	Messages  int
	Bytes     int // of the messages, each with core.EntryOverhead
	FlushedAt core.Time
	Waiters   []Waiter
	Records   []core.Record // of Add
	Overflow  *core.Record  // the only record, if a refusal may dead-letter it

	number   uint64 // in order of creation
	inFlight bool
	done     func(core.Appended, error) // of AddAppend
}

// Waiter is a message whose publisher needs its result.
type Waiter struct {
	Publisher Publisher
	Sequence  uint64
}

// Publisher receives the results of its messages.
type Publisher interface {
	// Answer passes on one queue's result. Unless last is set, another call follows at once.
	Answer(sequence uint64, q *topology.Queue, err error, last bool)
}

// Consumer collects verdicts on its messages.
type Consumer interface {
	// TakeVerdicts returns the verdicts since its last call.
	TakeVerdicts() (core.StreamID, core.ConsumerID, []core.Verdict)
}

// The limits of one append, which becomes one record batch.
const (
	AppendBytesMax   = 256 << 10
	AppendRecordsMax = 1024
)

// appendsScannedMax is the number of appends up to which a scan is cheaper than a map. Without the map, a message for
// many queues would take quadratic time.
const appendsScannedMax = 32

// lastAppend returns the index of the last append to a stream, or -1 if there is none.
func (b *Batch) lastAppend(s core.StreamID) int {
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
func (b *Batch) indexLastAppend() {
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

func (b *Batch) newGroup() *Group {
	var g *Group
	if n := len(b.freeTokens); n > 0 {
		g = b.groups[b.freeTokens[n-1]]
		b.freeTokens = b.freeTokens[:n-1]
	} else {
		g = &Group{Token: uint64(len(b.groups))}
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
func (b *Batch) newRecords(r *core.Record) []core.Record {
	last := len(b.spare) - 1
	if last < 0 {
		return []core.Record{*r}
	}
	records := b.spare[last]
	b.spare[last], b.spare, b.spareRecords = nil, b.spare[:last], b.spareRecords-cap(records)
	return append(records, *r)
}

// release frees a group that has its result. The broker API no longer uses its records then.
func (b *Batch) release(g *Group) {
	if n := cap(g.Records); n > 1 && b.spareRecords+n <= spareRecordsMax { // most idle clients have sent single messages
		b.spare, b.spareRecords = append(b.spare, core.Emptied(g.Records)), b.spareRecords+n
	}
	clear(g.Waiters)
	*g = Group{Token: g.Token, Waiters: g.Waiters[:0]}
	b.freeTokens = append(b.freeTokens, g.Token)
	b.inFlight--
}

// Urgency specifies how long a record may wait for later ones.
type Urgency uint8

// The degrees of urgency.
const (
	Urgent    Urgency = iota // its publisher waits for it
	Patient                  // it may be flushed to disk with later records; see core.Append.Patient
	Lingering                // it may also be replicated with them; see core.Append.Linger
)

// Add adds a record to the batch, and returns its group. A queue that rejects messages at its length limit
// gets one append per record, because each needs its own result.
func (b *Batch) Add(q *topology.Queue, r *core.Record, u Urgency) *Group {
	rejects := q.Refuses()
	if q.Stream.Queue == nil { // a stream's consumers wait for the disk
		u = Urgent
	}
	if i := b.lastAppend(q.Stream.ID); i >= 0 && !rejects {
		a, g := &b.appends[i], b.open[i]
		if g.Bytes+len(r.Value) <= AppendBytesMax && len(a.Records) < AppendRecordsMax && g.done == nil {
			g.Records = append(g.Records, *r)
			a.Records = g.Records
			a.Patient, a.Linger = a.Patient && u >= Patient, a.Linger && u == Lingering
			g.add(1, len(r.Value))
			return g
		}
	}
	records := b.newRecords(r)
	g := b.startAppend(q, core.Append{Records: records, Patient: u >= Patient, Linger: u == Lingering})
	g.Records = records
	if rejects && q.Stream.Queue.ForwardTo != nil {
		g.Overflow = new(*r)
	}
	g.add(1, len(r.Value))
	return g
}

// relayWait is how long a message for a relay counts toward its publisher's limit of unstored bytes. Without it, a silent
// node would stop publishers for its whole suspension.
const relayWait = core.Second

func (b *Batch) startAppend(q *topology.Queue, a core.Append) *Group {
	if q.Relay {
		a.WaitMax = relayWait
	}
	g := b.newGroup()
	g.Queue = q
	a.Stream, a.Ack, a.Token = q.Stream.ID, core.AckCommit, g.Token
	b.appends, b.open = append(b.appends, a), append(b.open, g)
	b.indexLastAppend()
	return g
}

// AddAppend adds a complete append with the given number and total size of messages. Group.Complete calls done.
func (b *Batch) AddAppend(q *topology.Queue, a core.Append, messages, size int, done func(core.Appended, error)) {
	g := b.startAppend(q, a)
	g.add(messages, size)
	g.done = done
}

// AddConsumer includes a consumer in the next TakeSettlements. Call it once, when the consumer gets its first verdict.
func (b *Batch) AddConsumer(cs Consumer) { b.settling = append(b.settling, cs) }

// Open returns the groups of the appends that were not taken yet.
func (b *Batch) Open() []*Group { return b.open }

// DiscardOverflow keeps the open appends to a queue from being dead-lettered if the queue refuses them.
func (b *Batch) DiscardOverflow(q *topology.Queue) {
	for _, g := range b.open {
		if g.Queue == q {
			g.Overflow = nil
		}
	}
}

// TakeAppends returns the open appends for the broker API. For moved, see core.OriginMoved.
func (b *Batch) TakeAppends(now core.Time, to core.Appender, moved bool) []core.Append {
	appends := b.appends
	for i, g := range b.open {
		g.FlushedAt, appends[i].To, appends[i].Origin = now, to, core.OriginClient
		if moved && !g.Queue.Transient() {
			appends[i].Origin = core.OriginMoved
		}
	}
	clear(b.open)
	b.appends, b.open, b.latest = nil, b.open[:0], nil
	return appends
}

// Settling reports whether a consumer has verdicts that were not taken yet.
func (b *Batch) Settling() bool { return len(b.settling) > 0 }

// TakeSettlements returns the consumers' verdicts for the broker API.
func (b *Batch) TakeSettlements(to core.Settler) []core.Settle {
	settles := make([]core.Settle, len(b.settling))
	for i, cs := range b.settling {
		g, s := b.newGroup(), &settles[i]
		g.Consumer, s.To, s.Token = cs, to, g.Token
		s.Stream, s.Consumer, s.Verdicts = cs.TakeVerdicts()
	}
	clear(b.settling)
	b.settling = b.settling[:0]
	return settles
}

// Len returns the number of groups without a result.
func (b *Batch) Len() int { return b.inFlight }

// All iterates over the groups without a result.
func (b *Batch) All(yield func(*Group) bool) {
	for _, g := range b.groups {
		if g.inFlight && !yield(g) {
			return
		}
	}
}

// Lookup returns the group whose result has arrived.
func (b *Batch) Lookup(token uint64) *Group {
	g := b.groups[token]
	core.Assert(g.inFlight, "append or settlement completed twice")
	return g
}

func (g *Group) add(messages, size int) {
	size += messages * core.EntryOverhead
	g.Messages += messages
	g.Bytes += size
}

// AddWaiter makes Answer report the result of the record that was just added.
func (g *Group) AddWaiter(p Publisher, sequence uint64) {
	g.Waiters = append(g.Waiters, Waiter{p, sequence})
}

// Answer reports the group's result to its waiters.
func (g *Group) Answer(err error) {
	for i, w := range g.Waiters {
		w.Publisher.Answer(w.Sequence, g.Queue, err, i+1 == len(g.Waiters) || g.Waiters[i+1].Publisher != w.Publisher)
	}
}

// FailWaiters reports an error to the waiters before the group has its result, and removes them.
func (g *Group) FailWaiters(err error) {
	g.Answer(err)
	g.Waiters = nil
}

// HasCallback reports whether the caller of AddAppend still waits for Complete.
func (g *Group) HasCallback() bool { return g.done != nil }

// Complete reports a result to the caller of AddAppend, unless it already has one. It can precede the group's own result.
func (g *Group) Complete(result core.Appended, err error) {
	if done := g.done; done != nil {
		g.done = nil
		done(result, err)
	}
}

// Barrier waits for some of the groups up to a number.
type Barrier struct {
	last    uint64
	selects func(*Group) bool
	left    int
	then    func()
}

// AddBarrier returns a barrier for the selected groups in flight, or nil if there are none. Call its Then at once.
func (b *Batch) AddBarrier(selects func(*Group) bool) *Barrier {
	selected := 0
	for i, unseen := 0, b.inFlight; unseen > 0; i++ {
		if g := b.groups[i]; g.inFlight {
			unseen--
			if selects(g) {
				selected++
			}
		}
	}
	if selected == 0 {
		return nil
	}
	added := &Barrier{last: b.lastNumber, selects: selects, left: selected}
	b.barriers = append(b.barriers, added)
	return added
}

// Then sets the function that Finish calls for the last of the barrier's groups.
func (b *Barrier) Then(fn func()) { b.then = fn }

// Finish releases a group that has its result, and runs the barriers that have waited only for it. It reports whether there were any.
func (b *Batch) Finish(g *Group) bool {
	waiting := b.barriers[:0]
	var passed []*Barrier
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
