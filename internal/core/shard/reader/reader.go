package reader

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/readmem"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/step"
	"trine/internal/core/shard/storage"
)

const (
	repairRetry = 50 * core.Millisecond // between two attempts to read what is being repaired
	repairWait  = 3 * core.Second
)

// Repairer restores missing records.
type Repairer interface {
	// ReadFailed is called if the disk returns an error, and reports whether a retry can succeed.
	ReadFailed(*local.Replica, error) (retry bool)
	// LacksLocalRecords reports whether a replica lacks records within the local retention that a peer may have.
	LacksLocalRecords(*local.Replica) bool
}

// Replica is a replica with the state of this package.
type Replica struct {
	*storage.Replica
	waiting        []*request
	wokenAt        core.Offset
	wokenAsLeader  bool
	fallbackLogged bool
}

// Reader serves the replicas of one shard.
type Reader struct {
	env.Env
	Measured int // counts the results that it has measured, so that tests can check the cost of a read

	replicas local.Table[Replica]
	repairer Repairer
	owner    func(core.StreamID) *Reader
	loads    []load
}

type load struct {
	id     uint64
	stream core.StreamID
}

// request is a read that this node answers.
type request struct {
	core.Read
	done               func([]core.ReadAnswer)
	until, repairUntil core.Time
	results            []core.ReadAnswer
	loads              int            // in flight
	oversize           []oversizePart // loaded one at a time, and only until the response is full

	memory    readmem.Reservation
	admitted  int  // bytes that the current attempt may use
	needed    int  // the reservation with which an omitted part would fit, or 0
	shortened bool // the attempt has taken less than it could, for lack of memory

	answered, waiting, listed bool
	retry                     bool // its records are being repaired, or have moved
	partial                   bool // it is one shard's part of a read, whose coordinator keeps the time
	alone                     bool // the other shards have answered without data
}

// New returns the reader of a shard. owner returns the reader of the shard that owns a stream.
func New(e env.Env, replicas local.Table[Replica], repairer Repairer, owner func(core.StreamID) *Reader) Reader {
	return Reader{Env: e, replicas: replicas, repairer: repairer, owner: owner}
}

// Read answers a read on this node, or forwards it.
func (d *Reader) Read(read *core.Read, done func([]core.ReadAnswer)) { d.read(read, 0, 0, done) }

// Serve answers a read from another node.
func (d *Reader) Serve(from step.Caller, read *core.Read) {
	read.Here, read.BytesMax = true, min(bytesLimit(read), core.PeerPayloadBytesMax)
	d.read(read, from.Node, 0, func(results []core.ReadAnswer) { d.RPC.Respond(from, &core.ReadDone{Parts: results}, nil) })
}

// read starts a read for a peer, or for this node if that is 0.
func (d *Reader) read(read *core.Read, peer core.NodeID, until core.Time, done func([]core.ReadAnswer)) {
	read.BytesMax = min(bytesLimit(read), d.ReadMemory.ReadBytesMax())
	read.BytesMin = record.ReachableMinimum(read, read.BytesMin)
	switch now := d.Loop.Now.Mono; {
	case len(read.Parts) > 1 && slices.ContainsFunc(read.Parts, func(p core.ReadPart) bool { return d.owner(p.Stream) != d }):
		d.readAcrossShards(read, done)
	case d.answersHere(read):
		d.try(&request{Read: *read, done: done, until: now + read.Wait, repairUntil: now + repairWait,
			memory: d.ReadMemory.Open(readmem.Pool{Kind: readmem.Reads, Peer: peer})})
	default:
		d.forward(read, until, done)
	}
}

func (d *Reader) answersHere(read *core.Read) bool {
	if read.Here || len(read.Parts) != 1 {
		return true
	}
	r, from := d.replicas.Get(read.Parts[0].Stream), read.Parts[0].From
	if r == nil || r.Leads {
		return r != nil
	}
	// A partial follower would read from tiered storage what its leader has on the disk.
	leaderHasMore := from < r.Start && r.Def.IsPartial(d.Self.Disk) && d.repairer.LacksLocalRecords(r.Base()) &&
		from >= r.Memory.Manifest().Local && d.Peers.Reachable(d.Meta.LeaderOf(r.ID))
	return read.Copy && !d.avoidsHere(read) && !r.lags(from) && !leaderHasMore
}

// avoidsHere reports whether a read should go to another node, because this follower is falling behind.
func (d *Reader) avoidsHere(read *core.Read) bool {
	if d.Peers.Verdict.Penalty == 0 || !read.Copy || len(read.Parts) != 1 {
		return false
	}
	own, r, def := d.Peers.Verdict, d.replicas.Get(read.Parts[0].Stream), d.Meta.Stream(read.Parts[0].Stream)
	return r != nil && !r.Leads && def != nil && (own.Demoted || slices.Contains(own.Unreachable, def.Leader)) &&
		slices.ContainsFunc(def.Members, func(m core.Member) bool { return m.Node != d.Self.Node && d.Peers.Reachable(m.Node) && d.healthy(m) })
}

func (d *Reader) healthy(m core.Member) bool { return m.InSync && !d.Peers.Health(m.Node).Demoted }

// forward asks the leader, or another replica while there is none. It retries until a time, which it sets if that is 0.
func (d *Reader) forward(read *core.Read, until core.Time, done func([]core.ReadAnswer)) {
	began, def, err := d.Loop.Now.Mono, d.Meta.Stream(read.Parts[0].Stream), d.Meta.NotLeader("read", read.Parts[0].Stream)
	if until = cmp.Or(until, began+max(read.Wait, rpc.Timeout)); def == nil || began >= until {
		done([]core.ReadAnswer{{Err: err}})
		return
	}
	retry := func() {
		read.Wait = max(read.Wait-(d.Loop.Now.Mono+rpc.RetryDelay-began), 0)
		d.Loop.After(rpc.RetryDelay, func() { d.read(read, 0, until, done) })
	}
	to := err.Leader
	if !d.Peers.Reachable(to) {
		to = 0
		for _, m := range def.Members {
			if read.Copy && m.Node != d.Self.Node && d.Peers.Reachable(m.Node) && d.Meta.DiskAlive(m.Disk) && (to == 0 || d.healthy(m)) {
				to = m.Node
			}
		}
	}
	switch {
	case to != 0:
		id := d.readRemote(to, *read, func(results []core.ReadAnswer) {
			if results == nil {
				retry()
			} else {
				done(results)
			}
		})
		d.RPC.KeepWhile(id, func() bool {
			return !read.Copy && !read.FailFast && d.Loop.Now.Mono < until && d.Meta.NotLeader("read", def.ID).Leader == to
		})
	case read.FailFast && !def.NeedsLease() && (def.Leader == 0 || slices.Contains(d.Peers.Own().Unreachable, def.Leader)):
		done([]core.ReadAnswer{{Err: err}}) // no other node can replace that leader
	default:
		retry()
	}
}

// call sends a read of one part to another node, and returns the request's ID. done receives nil if that node cannot answer.
func (d *Reader) call(to core.NodeID, read core.Read, done func([]core.ReadAnswer)) uint64 {
	read.Here = true
	return d.RPC.Call(to, &read, func(response *core.Response) {
		b, err := rpc.Body[core.ReadDone](response)
		if err != nil || len(b.Parts) != 1 || core.KindOf(b.Parts[0].Err) == core.NotLeader || core.KindOf(b.Parts[0].Err) == core.NoLeader {
			done(nil)
		} else {
			done(b.Parts)
		}
	})
}

func bytesLimit(read *core.Read) int {
	if read.BytesMax <= 0 {
		return 1 << 30
	}
	return read.BytesMax
}

// measure returns the size of the batches in a response, and whether it reports something that must not wait.
func (d *Reader) measure(results []core.ReadAnswer) (size int, final bool) {
	d.Measured += len(results)
	for i := range results {
		for _, b := range results[i].Batches {
			size += len(b)
		}
		final = final || results[i].Err != nil || results[i].Diverging != nil
	}
	return size, final
}

// try reads what is available now.
func (d *Reader) try(q *request) {
	q.results, q.waiting, q.retry, q.oversize = make([]core.ReadAnswer, len(q.Parts)), false, false, nil
	q.admitted, q.needed, q.shortened = 0, 0, false
	left := bytesLimit(&q.Read)
	for i := range q.Parts {
		left -= d.readPart(q, i, left)
	}
	d.finish(q)
}

// readPart fills one result, or starts to load it, and returns its size.
func (d *Reader) readPart(q *request, i, left int) int {
	p, a := &q.Parts[i], &q.results[i]
	r, def := d.replicas.Get(p.Stream), d.Meta.Stream(p.Stream)
	if def != nil {
		a.Leader, a.Epoch = def.Leader, def.Epoch
	}
	if r == nil || !r.Leads && !q.Copy {
		a.Err = d.Meta.NotLeader("read", p.Stream)
		return 0
	}
	st := r.Log.Status()
	if a.Start, a.Committed, a.Stable = r.FirstOffset(), r.Readable(), r.Stable(); r.Leads || def == nil {
		a.Epoch = r.Epoch
	} else if a.Stable == a.Committed && st.LogEnd > a.Stable && def.Leader == 0 && !def.Changing && !r.Raft && def.Policy.Election == core.ElectNone {
		// Only the stream's master can lead it again, and it has all that this follower has.
		a.Committed, a.Stable = st.LogEnd, r.firstTransactional(st.LogEnd)
	}
	if p.IfEpoch != 0 && p.IfEpoch != a.Epoch {
		a.Err = r.wrongEpoch("read", p.IfEpoch, a.Epoch)
		return 0
	}
	if p.LastEpoch != 0 {
		if end := r.Appended().EndOf(p.LastEpoch, st.Last, st.LogEnd); end.Epoch != p.LastEpoch || end.Base < p.From {
			a.Diverging = new(end)
			return 0
		}
	}
	switch {
	case r.lags(p.From) || p.From > st.LogEnd && r.Leads && !d.Lease.Authoritative(r.Base()): // another replica may have that offset
		a.Err = d.Meta.NotLeader("read", p.Stream)
	case p.From < a.Start || p.From > st.LogEnd:
		a.Err = r.Fail("read", core.OutOfRange, "")
	case p.From >= q.limit(a) || left <= 0:
	case r.isRemote(p.From):
		r.referToObject(p.From, a)
	default:
		return d.fetch(q, i, r, min(p.BytesMax, left))
	}
	return 0
}

// limit returns the offset at which a result ends.
func (q *request) limit(a *core.ReadAnswer) core.Offset {
	if q.Stable {
		return a.Stable
	}
	return a.Committed
}

func (r *Replica) wrongEpoch(op string, requested, known core.Epoch) *core.Error {
	if requested > known {
		return &core.Error{Op: op, Name: r.Name(), Kind: core.Unavailable, Epoch: known}
	}
	return &core.Error{Op: op, Name: r.Name(), Kind: core.Fenced, Epoch: known}
}

// firstTransactional returns the offset of the first unapplied batch of a transaction, or end.
func (r *Replica) firstTransactional(end core.Offset) core.Offset {
	for t, i := r.Log.Tail(), r.Applied+1; i <= t.Last(); i++ {
		e := t.Entry(i)
		if h, err := record.Parse(e.Data); e.Kind == core.EntryBatch && err == nil && h.Transactional() {
			return e.Base
		}
	}
	return end
}

// fetch takes whole batches from the tail, or loads them.
func (d *Reader) fetch(q *request, i int, r *Replica, bytesMax int) int {
	t, from, limit := r.Log.Tail(), q.Parts[i].From, q.limit(&q.results[i])
	at := t.AtOffset(from)
	switch e := t.Entry(at); {
	case e != nil && (at != t.First() || e.Base <= from):
		return q.collectTail(i, r, t.Slice(at, t.Last(), bytesMax), limit, bytesMax)
	case from >= r.TailStart():
		return 0
	}
	return d.startLoad(q, i, r, limit, bytesMax)
}

// loadPart reads a part's batches from the disk. firstMax is as in core.Load.
func (d *Reader) loadPart(q *request, i int, r *Replica, limit core.Offset, bytesMax, firstMax int) {
	from, a, forgotten := q.Parts[i].From, &q.results[i], r.Forgotten
	if q.loads, a.Lent = q.loads+1, nil; q.Borrow {
		a.Lent = &core.Lent{}
	}
	uploaded := r.onlyUploaded(from)
	l := core.Load{Stream: r.ID, From: from, BytesMax: bytesMax, FirstMax: firstMax, Lent: a.Lent,
		Map: q.Map, Uploaded: uploaded, Past: r.SkipsDamage() && !uploaded}
	d.load(l, func(entries []core.Entry, err error) {
		switch kind := core.KindOf(err); {
		case firstMax > 0 && kind == core.TooLarge:
			a.Lent.Free()
			q.oversize = append(q.oversize, oversizePart{readmem.EntryBytes(err), func() {
				if r.Dropped {
					d.try(q)
				} else {
					d.loadPart(q, i, r, limit, bytesMax, 0)
				}
			}})
		case q.Stable && forgotten != r.Forgotten, r.isRemote(from), r.lags(from):
			q.retry, entries = true, nil // they may include forgotten aborted transactions, or omit released records
		case err == nil:
		case kind == core.NotLeader: // the disk has stalled, and may still write into a.Lent
			a.Err, a.Lent, q.retry = err, nil, q.retry || !d.answersHere(&q.Read)
		case uploaded && kind == core.Unavailable && r.onlyUploaded(from):
			if r.referToObject(from, &q.results[i]); !r.fallbackLogged {
				r.fallbackLogged = true
				d.Loop.Error("local replica is corrupt; reading from tiered storage", "stream", r.Name(), "offset", from, "err", err)
			}
		case uploaded && kind == core.Unavailable, d.repairer.ReadFailed(r.Base(), err) && d.Loop.Now.Mono < q.repairUntil:
			q.retry = true
		default:
			a.Err = &core.Error{Op: "read", Name: r.Name(), Kind: core.Unavailable, Err: err}
		}
		if t := r.Log.Tail(); q.collect(i, r, entries, limit, bytesMax) == 0 && err == nil { // the disk has no such records any more
			at := t.AtOffset(from)
			for at < t.Last() && t.Entry(at).Kind != core.EntryBatch {
				at++
			}
			q.admitted -= firstMax
			q.collectTail(i, r, t.Slice(at, t.Last(), bytesMax), limit, bytesMax)
		}
		q.loads--
		d.finish(q)
	})
}

// load is like Loop.Load, but RedirectLoads can fail it.
func (d *Reader) load(l core.Load, done func([]core.Entry, error)) {
	d.loads = append(d.loads, load{d.Loop.Load(l, done), l.Stream})
}

// RedirectLoads fails the loads from a stalled disk if another node leads their stream. It must be called for each
// heartbeat.
func (d *Reader) RedirectLoads() {
	if d.loads = slices.DeleteFunc(d.loads, func(l load) bool { return !d.Loop.Loading(l.id) }); d.Peers.Own().Disk != core.DiskStalled {
		return
	}
	for _, l := range d.loads {
		if err := d.Meta.NotLeader("read", l.stream); err.Leader != 0 {
			d.Loop.Loaded(l.id, nil, err)
		}
	}
}

// collect adds batches to a result, and returns their size.
func (q *request) collect(i int, r *Replica, entries []core.Entry, limit core.Offset, bytesMax int) (size int) {
	a, from, next := &q.results[i], q.Parts[i].From, q.Parts[i].From
	a.Batches = slices.Grow(a.Batches, len(entries))
	for k := range entries {
		e := &entries[k]
		if e.Kind != core.EntryBatch || e.Next() <= from {
			continue
		}
		if e.Base >= limit || size > 0 && size+len(e.Data) > bytesMax {
			break
		}
		if a.Batches, size, next = append(a.Batches, e.Data), size+len(e.Data), e.Next(); q.Identify {
			a.Entries = append(a.Entries, core.EntryID{Index: e.Index, Epoch: e.Epoch})
		}
	}
	if q.Stable && size > 0 {
		a.Aborted = r.Memory.Aborted(from, next)
	}
	return size
}

// finish answers a request or lets it wait, unless it has loads in flight.
func (d *Reader) finish(q *request) {
	if q.answered || q.loads > 0 { // measuring after each load would take quadratic time
		return
	}
	switch size, final := d.measure(q.results); {
	case q.retry:
		q.discard()
		d.Loop.After(repairRetry, func() { d.retry(q) })
	case len(q.oversize) > 0 && size < bytesLimit(&q.Read):
		d.loadOversize(q, size)
	case q.needed > 0 && size == 0 && !final && q.mayAwaitMemory(d.Loop.Now.Mono):
		d.awaitMemory(q)
	case final || size >= q.BytesMin || d.Loop.Now.Mono >= q.until || record.AvailableBytes(&q.Read, q.results) >= q.BytesMin ||
		q.needed > 0 || q.shortened && size > 0 || !q.partial && d.avoidsHere(&q.Read):
		d.answer(q)
	case q.listed:
		q.discard()
		q.waiting = true
	default:
		q.discard()
		q.waiting, q.listed = true, true
		for i := range q.Parts {
			r := d.replicas.Get(q.Parts[i].Stream)
			if r != nil && len(r.waiting) == cap(r.waiting) {
				r.waiting = slices.DeleteFunc(r.waiting, func(q *request) bool { return q.answered })
			}
			if r != nil {
				r.waiting = append(r.waiting, q)
			}
		}
		if !q.partial {
			d.Loop.Timers.Add(q.until, func() { d.tryIfIdle(q) })
		}
	}
}

func (d *Reader) tryIfIdle(q *request) {
	if !q.answered && q.loads == 0 {
		d.try(q)
	}
}

func (d *Reader) retry(q *request) {
	switch {
	case q.answered || q.loads > 0:
	case d.answersHere(&q.Read):
		d.try(q)
	default:
		q.answered = true
		q.discard()
		d.forward(&q.Read, 0, q.done)
	}
}

// Wake retries the waiting reads if a replica has more records, or its leadership has changed.
func (d *Reader) Wake(r *Replica) {
	if len(r.waiting) == 0 || r.Readable() == r.wokenAt && r.Leads == r.wokenAsLeader {
		return
	}
	waiting := r.waiting
	r.wokenAt, r.wokenAsLeader, r.waiting = r.Readable(), r.Leads, nil // others may arrive meanwhile
	waiting = slices.DeleteFunc(waiting, func(q *request) bool {
		if !q.answered && q.waiting {
			d.try(q)
		}
		return q.answered
	})
	r.waiting = append(waiting, r.waiting...)
}

// Dropped answers the waiting reads of a replica that was removed.
func (d *Reader) Dropped(r *Replica) {
	for _, q := range r.waiting {
		d.tryIfIdle(q)
	}
}

// Release answers the waiting reads of all shards that should go to another node now. It needs a control step.
func (d *Reader) Release() {
	d.replicas.Walk(local.Task{Name: "release reads"}, func(r *Replica) {
		for _, q := range slices.Clone(r.waiting) {
			if !q.answered && q.waiting && !q.partial && d.avoidsHere(&q.Read) {
				d.owner(r.ID).try(q)
			}
		}
	}, nil)
}
