package kafka

import (
	"slices"
	"sync"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/fetchsession"
	"trine/internal/protocol/kafka/recordbatch"
	"trine/internal/protocol/kafka/wire"
	"trine/internal/service/auth"
)

// fetchBytesMax limits a response, except for its first batch. The core returns less while memory is short.
const fetchBytesMax = 55 << 20

// sessions are the fetch sessions that this node's clients have.
type sessions struct {
	mu sync.Mutex
	fetchsession.Cache
}

// fetch begins a Fetch request.
func fetch(c *Conn, r *request) error {
	f := &fetching{r: r}
	if err := f.ask.Read(r.body, r.version, r.flexible); err != nil {
		return err
	}
	r.body = nil
	if !f.enter() {
		r.reply(f)
		return nil
	}
	if f.resolve() {
		f.begin(nil)
		return nil
	}
	c.certain(false, func(err error) {
		f.resolve()
		f.begin(err)
	})
	return nil
}

// enter finds the request's session, and what else than it names is fetched by it.
// false where there is nothing to fetch but an error.
func (f *fetching) enter() bool {
	s := &f.r.c.f.sessions
	s.mu.Lock()
	defer s.mu.Unlock()
	q := &f.ask
	if q.Epoch == wire.EpochWithout || q.Epoch == wire.EpochFirst {
		s.End(q.Session)
		q.Session = 0
		f.take(q.Parts)
		return true
	}
	all, fault := s.Next(f.r.c.w.Now().Mono, q.Session, q.Epoch, f.r.version >= 13, q.Parts, q.Gone)
	switch fault {
	case fetchsession.NotFound:
		f.code = errcode.FetchSessionIDNotFound
	case fetchsession.InvalidEpoch:
		f.code = errcode.InvalidFetchSessionEpoch
	case fetchsession.InvalidKey:
		f.code = errcode.FetchSessionTopicIDError
	}
	if fault != fetchsession.OK {
		q.Session = 0
		return false
	}
	if !s.Has(q.Session) {
		q.Session, q.Epoch = 0, wire.EpochWithout
	}
	f.take(all)
	return true
}

func (f *fetching) take(parts []fetchsession.Part) {
	f.parts = make([]fetched, len(parts))
	for i := range parts {
		f.parts[i].Part = parts[i]
	}
}

// resolve finds the partitions; false where one is not known here.
func (f *fetching) resolve() bool {
	ts, sure := f.r.c.f.topics, true
	for i := range f.parts {
		p := &f.parts[i]
		switch {
		case i > 0 && p.sameTopic(&f.parts[i-1]):
			p.topic, p.denied = f.parts[i-1].topic, f.parts[i-1].denied
		case f.r.version >= 13:
			p.topic = ts.getID(p.ID)
		default:
			p.topic = ts.get(p.Topic)
		}
		if i == 0 || !p.sameTopic(&f.parts[i-1]) {
			p.denied = f.r.c.denies(auth.Read, p.Topic, p.topic)
		}
		p.p = p.topic.part(p.Index)
		sure = sure && (p.denied || p.p != nil)
	}
	return sure
}

// begin reads what can be read; unsure prevented that the catalog was asked.
func (f *fetching) begin(unsure error) {
	c := f.r.c
	read := core.Read{Parts: make([]core.ReadPart, 0, len(f.parts)), Stable: f.ask.Stable,
		Here: true, Borrow: true, Polling: true, Copy: f.ask.Rack != "", // it may have been sent to this copy
		BytesMin: int(max(f.ask.BytesMin, 0)), BytesMax: c.fetchLimit(f.ask.BytesMin, max(f.ask.BytesMax, 0)),
		Wait: core.Time(max(f.ask.WaitMs, 0)) * core.Millisecond}
	read.Map = f.r.version >= batchesFrom && socket.AcceptsMapped(c.w)
	var nodes []core.NodeInfo
	if f.ask.Rack != "" && (c.f.cfg.NearestCopy || f.readsFollower()) {
		nodes = c.f.core.Cluster().Nodes()
	}
	for i := range f.parts {
		p := &f.parts[i]
		switch {
		case p.denied:
			p.code = errcode.TopicAuthorizationFailed
		case p.p == nil && unsure != nil:
			p.code = errcode.NotLeaderForPartition
		case p.p == nil && p.topic == nil && f.r.version >= 13:
			p.code = errcode.UnknownTopicID
		case p.p == nil:
			p.code = errcode.UnknownTopicOrPartition
		default:
			if p.stream = p.p.stream.Load(); p.stream == nil {
				p.code = errcode.NotLeaderForPartition
			} else if fetchsession.StaleFollower(nodes, p.stream) {
				p.code, p.answer.Leader, p.answer.Epoch = errcode.NotLeaderForPartition, p.stream.Leader, p.stream.Epoch
			}
			c.uses(p.stream)
		}
		if p.code != errcode.None {
			read.BytesMin = 0 // what is wrong is told at once
			continue
		}
		part := core.ReadPart{Stream: p.stream.ID, From: p.From, BytesMax: int(max(p.BytesMax, 0)),
			IfEpoch: core.Epoch(max(p.Epoch, 0)), LastEpoch: p.lastEpoch()}
		if c.f.cfg.NearestCopy {
			p.nearer = fetchsession.Nearest(nodes, p.stream, f.ask.Rack)
		}
		if p.nearer != 0 {
			read.BytesMin, part.BytesMax = 0, 0
		}
		read.Parts, read.Map = append(read.Parts, part), read.Map && p.topic.shared == nil
	}
	if read.BytesMin == 0 {
		read.Wait = 0
	}
	if len(read.Parts) == 0 {
		if read.Wait > 0 { // a consumer without partitions waits as long as it asks to
			c.f.cfg.Later(c.w.Now().Mono+read.Wait, func() { c.later(f.finish) })
			return
		}
		f.finish()
		return
	}
	f.startRead(read)
}

// read reads the partitions, converts their batches if necessary, and ends the request.
func (f *fetching) read(read core.Read) {
	c := f.r.c
	c.f.core.Log().Read(read, func(as []core.ReadAnswer) {
		converts := f.r.version < batchesFrom || recordbatch.Foreign(as)
		if converts && slices.ContainsFunc(as, func(a core.ReadAnswer) bool { return a.Lent != nil && a.Lent.Mapped != nil }) {
			freeBatches(as)
			read.Map = false // conversion needs the batches in ordinary memory
			f.read(read)
			return
		}
		interrupted := !f.claim()
		switch {
		case interrupted:
			freeBatches(as)
		case !converts:
			c.later(func() { f.end(as) })
		default:
			convert := c.prepareConversion(&read, as, f.convert)
			c.f.cfg.Later(0, func() { // it may take long, and the node's loop waits for nobody
				defer socket.CloseOnPanic(c.w)
				convert()
				c.later(func() { f.end(as) })
			})
		}
	})
}

func freeBatches(as []core.ReadAnswer) {
	for i := range as {
		as[i].Lent.Free()
	}
}

// lastEpoch returns the epoch against which the log is checked for truncation, or 0. A consumer of a copied partition
// may have its epoch from the other cluster.
func (p *fetched) lastEpoch() core.Epoch {
	if p.stream.Role == core.RoleFollowing {
		return 0
	}
	return core.Epoch(max(p.LastEpoch, 0))
}

// readsFollower reports whether another node leads one of the partitions.
func (f *fetching) readsFollower() bool {
	self := f.r.c.f.self()
	for i := range f.parts {
		if p := f.parts[i].p; p != nil {
			if s := p.stream.Load(); s != nil && s.Leader != self {
				return true
			}
		}
	}
	return false
}

// end takes in what was read.
func (f *fetching) end(as []core.ReadAnswer) {
	n, ahead, news := 0, false, false
	for i := range f.parts {
		p := &f.parts[i]
		if p.code != errcode.None || n >= len(as) {
			continue
		}
		p.answer = as[n]
		n++
		a := &p.answer
		if core.KindOf(a.Err) == core.OutOfRange && p.From > a.Committed && p.stream.Role != core.RoleOwn {
			a.Err, ahead = nil, true // the link has yet to copy these records; an error would reset the consumer
		}
		if news = news || len(a.Batches) > 0; a.Err == nil {
			if p.nearer != 0 {
				a.Batches, a.Aborted = nil, nil
			}
			f.r.c.f.countOut(p.stream.ID, p.From, a.Lent, a.Batches)
			if f.ask.Stable && a.Stable < a.Committed && p.From >= a.Stable {
				f.r.c.f.blockedFetches.record(f.r.c, p.stream.ID, a.Stable)
			}
			continue
		}
		p.code = fetchCode(a.Err, core.Epoch(max(p.Epoch, 0)))
		lagging := p.code == errcode.OffsetOutOfRange && a.Leader != f.r.c.f.self() && p.From > a.Committed
		if lagging {
			p.code = errcode.NotLeaderForPartition // a copy that lags knows nothing of what the leader has
		}
		a.Batches, a.Diverging = nil, nil
		if lagging || leaderMayHaveMoved(a.Err) {
			a.Leader, a.Epoch = f.r.c.f.leaderOf(a.Err, p.p.stream.Load())
		} else if p.code == errcode.NotLeaderForPartition {
			a.Leader = 0
		}
	}
	if c := f.r.c; ahead && !news {
		wait := min(core.Time(max(f.ask.WaitMs, 0))*core.Millisecond, aheadWaitMax)
		c.f.cfg.Later(c.w.Now().Mono+wait, func() { c.later(f.finish) })
		return
	}
	f.finish()
}

// aheadWaitMax is how long a fetch beyond the end of a copied partition waits. It also delays the other partitions.
const aheadWaitMax = 250 * core.Millisecond

// finish tells the session what became of its partitions, and answers.
func (f *fetching) finish() {
	f.r.c.failover.fetch = nil
	f.r.failed = f.code != errcode.None
	for i := range f.parts {
		f.r.failed = f.r.failed || f.parts[i].code != errcode.None
	}
	if f.ask.Epoch != wire.EpochWithout {
		f.told()
	}
	f.r.reply(f)
}

// told begins the session that the client asked for, or leaves out of the answer
// what the client of a session knows already.
func (f *fetching) told() {
	news := make([]fetchsession.News, len(f.parts))
	for i := range f.parts {
		p := &f.parts[i]
		if p.code != errcode.None {
			news[i] = fetchsession.News{Committed: -1, Start: -1, Other: true}
			continue
		}
		a := &p.answer
		news[i] = fetchsession.News{Committed: a.Committed, Start: a.Start, Data: len(a.Batches) > 0,
			Other: a.Diverging != nil || p.nearer != 0}
	}
	s := &f.r.c.f.sessions
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.ask.Epoch == wire.EpochFirst {
		f.ask.Session = s.Open(f.r.c.w.Now().Mono, f.r.c.f.cfg.NewID(), f.r.version >= 13,
			f.ask.Parts, news)
		return
	}
	tell := make([]bool, len(f.parts))
	if !s.Tell(f.ask.Session, f.ask.Epoch, news, tell) {
		f.code = errcode.InvalidFetchSessionEpoch
		return
	}
	left := f.parts[:0]
	for i := range f.parts {
		if tell[i] {
			left = append(left, f.parts[i])
		}
	}
	f.parts = left
}
