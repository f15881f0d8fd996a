package sim

import (
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
	"trine/internal/standby"
)

// The streams of a run. Messages move through the queues of the pipeline in its order, and may skip some.
const (
	plainLog     = logPrefix + "plain"
	trimmedLog   = logPrefix + "trimmed"
	compactedLog = logPrefix + "compacted"
	tempLog      = logPrefix + "temp" // deleted and created again, like tempQueue
	inQueue      = queuePrefix + "in"
	tempQueue    = queuePrefix + "temp"
	workQueue    = queuePrefix + "work"
	deadQueue    = queuePrefix + "dead"
	otherLog     = logPrefix + "other" // in any replication mode, like otherQueue
	otherQueue   = queuePrefix + "other"
	delayQueue   = queuePrefix + "delay" // without consumers; only some stories create it
)

var pipeline = []string{inQueue, tempQueue, workQueue, deadQueue}

// topic is a stream and its copies. Names are reused, so the stream's labels identify it.
type topic struct {
	name, label string
	policy      core.Policy
	deleted     bool                  // a client has tried to delete it
	mayDiverge  bool                  // the story lets the link miss deletions
	late        bool                  // it was created while its site was yielding
	ends        map[*site]core.Offset // after the last write that was confirmed in the site's current term
	endTerms    map[*site]int64
	trimmed     map[*site]core.Offset // the highest offset that a client has asked for
	excused     bool                  // a promotion has reported it as left out
}

func (t *topic) queue() bool { return strings.HasPrefix(t.name, queuePrefix) }

// write is one record that a client has sent. Its value is unique.
type write struct {
	topic      *topic
	site       *site
	term       int64 // site.ledTerm when it was sent or, once it is confirmed, when it was appended
	key, value string
	message    *message
	txn        *siteTxn
	position   *position

	// appended has each offset at which a leader has stored the write, with the term. It is nil after the confirmation.
	appended map[core.Offset]int64

	offset      core.Offset // -1 if it is unknown
	confirmedAt core.Time
	settled     bool  // a consumer has tried to settle it
	settledIn   int64 // the term of that consumer's site
	setAside    bool  // it was found in a Loss
	done        bool  // it need not be on the primary anymore
}

// message is what the writes to successive queues have in common.
type message struct {
	writes   []*write
	consumed bool // by the last consumer
	excused  bool // it was under way when its queue was deleted, or when a queue was left out of a promotion
}

type position struct {
	topic  *topic
	offset core.Offset
}

// siteLoad is the clients of both sites, and what they know.
type siteLoad struct {
	x         *sites
	topics    map[string]*topic // by label
	ordered   []*topic
	writes    map[string]*write // by value
	confirmed []*write
	messages  []*message
	exchanges []*exchange
	decided   map[int64]bool // the producers whose commit was confirmed before its marker was written
	sequence  int

	stopped        bool
	heldQueues     []string // their consumers keep what they receive
	noTransactions bool
}

func (l *siteLoad) init(x *sites) {
	*l = siteLoad{x: x, topics: map[string]*topic{}, writes: map[string]*write{}, decided: map[int64]bool{}}
}

func (l *siteLoad) next() int {
	l.sequence++
	return l.sequence
}

func pick[T any](x *sites, from ...T) T { return from[x.rng.IntN(len(from))] }

// definition returns a new stream for a site.
func (l *siteLoad) definition(s *site, name string) (*core.Definition, *topic) {
	d := &core.Definition{Name: name, Labels: fmt.Appendf(nil, "%s#%d", name, l.next()),
		Policy: pick(l.x, core.Majority(3), core.Mirror(3, core.FlushEach), core.InSync(3, 2, core.FlushEach))}
	if (name == otherLog || name == otherQueue) && l.x.chance(70) {
		d.Policy = pick(l.x, core.InSync(3, 2, core.FlushLazy), core.Single(core.FlushEach), core.Single(core.FlushLazy),
			core.Primary(2, core.FlushLazy), core.Primary(3, core.FlushEach), core.Pair(2, 1, core.FlushEach))
	}
	if l.x.fragile && name != otherLog && name != otherQueue && l.x.chance(40) {
		d.Policy = pick(l.x, core.Single(core.FlushEach), core.Pair(2, 1, core.FlushEach))
	}
	d.Policy.MinInSync = min(d.Policy.MinInSync, len(s.hosts))
	d.Keep.Compact = name == compactedLog || name == positionsName
	t := &topic{name: name, label: string(d.Labels), policy: d.Policy, ends: map[*site]core.Offset{},
		endTerms: map[*site]int64{}, trimmed: map[*site]core.Offset{}}
	if t.queue() {
		d.Queue = &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}
	}
	if name == workQueue {
		d.Queue.QueueOptions = trackedQueue
		d.Queue.ForwardTo, d.Queue.ForwardRetry = []byte(deadQueue), true
	}
	l.topics[t.label], l.ordered = t, append(l.ordered, t)
	return d, t
}

// lossy reports whether the topic's replication mode allows what has happened so far to lose confirmed records.
func (x *sites) lossy(t *topic) bool {
	for _, s := range x.both {
		tolerated := 0
		if t.policy.MinInSync > 1 && len(s.hosts) > 1 {
			tolerated = 1
		}
		if t.policy.Flush == core.FlushLazy && len(s.cuts) > tolerated {
			return true
		}
	}
	return false
}

func (l *siteLoad) start() bool {
	x, s := l.x, l.x.both[0]
	names := append([]string{plainLog, trimmedLog, compactedLog, tempLog, pick(x, otherLog, otherQueue)}, pipeline...)
	if x.whole {
		names = append(names, positionsName)
	}
	var changes []core.Change
	for _, name := range names {
		d, _ := l.definition(s, name)
		changes = append(changes, core.Change{Define: d})
	}
	if err := x.await(s.anyHost().putting(changes)); err != nil {
		x.fail(Stuck, "failed to create the streams: %v", err)
		return false
	}
	l.tick()
	return true
}

// tick lets one client act. Clients prefer a writable site, but also try the other one.
func (l *siteLoad) tick() {
	x := l.x
	if l.stopped {
		return
	}
	s := pick(x, x.both[:]...)
	if !s.writable() && x.chance(75) {
		s = s.other
	}
	if h := s.anyHost(); h != nil {
		l.act(h)
	}
	pause := 120 * core.Millisecond
	if primary, _ := x.roles(); primary == nil && x.now-max(s.changedAt, s.other.changedAt) < 200*core.Millisecond {
		pause = 10 * core.Millisecond // races are most likely right after a transition
	}
	x.After(x.between(0, pause), l.tick)
}

func (l *siteLoad) act(h *host) {
	x := l.x
	switch n := x.rng.IntN(100); {
	case n < 30:
		name := pick(x, plainLog, trimmedLog, tempLog, otherLog)
		for range 1 + x.rng.IntN(3) {
			h.produce(name, &write{}, nil)
		}
	case n < 40:
		for range 3 {
			h.produce(compactedLog, &write{key: fmt.Sprint(x.rng.IntN(4))}, nil)
		}
	case n < 68:
		m := &message{}
		l.messages = append(l.messages, m)
		h.produce(pick(x, inQueue, inQueue, inQueue, otherQueue), &write{message: m}, nil)
	case n < 84:
		h.commitPosition(pick(x, plainLog, trimmedLog, tempLog, otherLog))
	case n < 88:
		h.trim()
	case n < 93:
		h.transact()
	case n < 96:
		h.recreate(pick(x, tempLog, tempQueue))
	default:
		h.changeDocuments()
	}
}

func (h *host) topic(name string) (*core.Stream, *topic) {
	if s := h.n.Streams[name]; s != nil {
		return s, h.x.load.topics[string(s.Labels)]
	}
	return nil, nil
}

// produce sends a record, and calls done with the result unless done is nil.
func (h *host) produce(name string, w *write, done func(error)) {
	l := &h.x.load
	stream, t := h.topic(name)
	if stream == nil {
		if done != nil {
			done(errRefused)
		}
		return
	}
	w.topic, w.site, w.term, w.value = t, h.s, max(h.s.ledTerm, 1), fmt.Sprintf("%s%-60d", h.s.name, l.next())
	w.appended = map[core.Offset]int64{}
	if l.writes[w.value] = w; w.message != nil {
		w.message.writes = append(w.message.writes, w)
	}
	r := core.Record{Stamp: -1, Value: []byte(w.value)}
	if w.key != "" {
		r.Key = []byte(w.key)
	}
	sent, entry := h.x.now, h
	a := core.Append{Stream: stream.ID, Records: []core.Record{r}, WaitMax: 3 * core.Second}
	if w.txn != nil {
		var b record.Builder
		b.Reset(0, 0, h.n.now().Wall)
		b.Add(&r)
		a.Records, a.Batch = nil, b.Finish()
		record.SetProducer(a.Batch, w.txn.producer, 0, w.txn.sequence, true)
		a.Txn, a.Here = &core.TxnAppend{Begin: true, Marker: -1}, true
		if stream.Leader != 0 {
			entry = h.s.host(h.s.w.Nodes[stream.Leader-1])
		}
	}
	completed := false
	a.To = appendFunc(func(result core.Appended, err error) {
		core.Assert(!completed, "the append of %v completed twice", w)
		if completed = true; err == nil {
			l.confirm(w, sent, result.Base)
		}
		if done != nil {
			h.posted(done)(err)
		}
	})
	entry.ask(&request.Append{Appends: []core.Append{a}})
}

func (l *siteLoad) confirm(w *write, sent core.Time, offset core.Offset) {
	s, t := w.site, w.topic
	w.locate(offset)
	w.confirmedAt = l.x.now
	l.confirmed = append(l.confirmed, w)
	if w.term == s.ledTerm {
		t.ends[s], t.endTerms[s] = w.offset+1, w.term
	}
	if s.other.switchedFrom(s) && s.other.tookOverAt < sent && !t.late {
		l.x.fail(TwoWritable, "%s confirmed %v after the switch to %s", s.name, w, s.other.name)
	}
}

func (w *write) String() string {
	return fmt.Sprintf("%s (%s, offset %d, term %d, confirmed at %.3f)", strings.TrimSpace(w.value), w.topic.label, w.offset,
		w.term, float64(w.confirmedAt)/float64(core.Second))
}

// commitPosition acts as a consumer that has read everything that was confirmed.
func (h *host) commitPosition(name string) {
	switch _, t := h.topic(name); {
	case t == nil || t.endTerms[h.s] != h.s.ledTerm || !h.s.writable():
	case h.x.whole:
		h.produce(positionsName, &write{key: t.label, position: &position{t, t.ends[h.s]}}, nil)
	default:
		h.s.positions[t] = t.ends[h.s]
	}
}

func (h *host) trim() {
	if stream, t := h.topic(trimmedLog); t != nil && t.endTerms[h.s] == h.s.ledTerm {
		before := max(t.ends[h.s]-core.Offset(h.x.rng.IntN(8)), 0)
		t.trimmed[h.s] = max(t.trimmed[h.s], before)
		h.ask(&request.Trim{Args: &core.Trim{Stream: stream.ID, Before: before}, Done: func(core.Offset, error) {}})
	}
}

// siteTxn is a transaction with one record in each of two logs. Each transaction has its own producer.
type siteTxn struct {
	producer int64
	sequence int32 // of the record in its log
	aborted  bool
	commits  []*write // the confirmed markers
}

func (h *host) transact() {
	l := &h.x.load
	if l.noTransactions || !h.s.writable() {
		return
	}
	txn, logs, succeeded := &siteTxn{producer: int64(l.next())}, []string{plainLog, trimmedLog}, 0
	for _, name := range logs {
		h.produce(name, &write{txn: txn}, func(err error) {
			if err == nil {
				succeeded++
			}
		})
	}
	h.x.After(h.x.between(0, 300*core.Millisecond), func() {
		marker := record.Abort
		if succeeded == len(logs) && h.x.chance(80) {
			marker = record.Commit
		}
		txn.aborted = marker == record.Abort
		for _, name := range logs {
			l.endTransaction(txn, name, marker, -1)
		}
	})
}

// endTransaction acts as a coordinator that writes a marker again after each takeover.
func (l *siteLoad) endTransaction(txn *siteTxn, name string, marker record.Marker, writtenInTerm int64) {
	x, s := l.x, l.x.both[0]
	if s.other.ledTerm > s.ledTerm {
		s = s.other
	}
	x.After(500*core.Millisecond, func() { l.endTransaction(txn, name, marker, writtenInTerm) })
	if term := s.ledTerm; term != writtenInTerm && s.writable() {
		h := s.anyHost()
		if h == nil || h.n.Streams[name] == nil {
			return
		}
		stream, t := h.topic(name)
		h.ask(&request.Append{Appends: []core.Append{{Stream: stream.ID, WaitMax: 400 * core.Millisecond,
			Batch: record.NewMarker(marker, txn.producer, 1, 0, h.n.now().Wall),
			To: appendFunc(func(a core.Appended, err error) {
				if err != nil {
					return
				}
				if writtenInTerm = term; marker == record.Commit {
					x.reached["transaction committed"]++
					txn.commits = append(txn.commits, &write{topic: t, site: s, term: term, offset: a.Base})
				}
			})}}})
	}
}

// change changes the metadata as a client. The standby of a selection does not refuse that, so clients take care not
// to create anything there that the link covers.
func (h *host) change(changes []core.Change, done func(error)) {
	if d, linked := h.n.Docs[standby.StateKey]; linked && !h.x.whole {
		state, _ := standby.ParseState(d.Value)
		if state.Phase != standby.Primary && (state.Phase != standby.Yielding || changes[0].Define == nil) {
			return
		}
		changes = append(changes, core.Change{Key: d.Key, Expect: d.Revision, Check: true})
	} else if !linked && !h.s.writable() {
		return
	}
	h.putting(changes)(done)
}

// recreate creates a stream if it is missing. Otherwise it deletes it, and often creates it again at once.
func (h *host) recreate(name string) {
	stream, t := h.topic(name)
	if stream == nil {
		d, created := h.x.load.definition(h.s, name)
		created.late = !h.x.whole && !h.s.writable()
		h.change([]core.Change{{Define: d}}, func(error) {})
		return
	}
	if !h.s.writable() {
		return
	}
	t.deleted = true
	h.change([]core.Change{{Stream: name, IfID: stream.ID}}, func(err error) {
		if err == nil && h.n.Streams[name] == nil && h.x.chance(60) {
			h.recreate(name)
		}
	})
}

// exchange is a document whose creation was confirmed.
type exchange struct {
	key     string
	site    *site
	term    int64
	deleted bool // a client has tried to delete it
}

func (h *host) changeDocuments() {
	x, l := h.x, &h.x.load
	existing := withPrefix(h.n.Docs, exchangePrefix)
	if len(existing) < 2 || x.chance(25) {
		e := &exchange{key: fmt.Sprint(exchangePrefix, l.next()), site: h.s, term: h.s.ledTerm}
		h.change([]core.Change{{Key: e.key, Value: []byte(e.key)}}, func(err error) {
			if err == nil {
				l.exchanges = append(l.exchanges, e)
			}
		})
		return
	}
	d, stream := pick(x, existing...), h.n.Streams[pick(x, inQueue, tempQueue)]
	switch {
	case stream != nil && x.chance(65):
		value := encodeJSON(binding{stream.ID, d.Key, d.Revision})
		h.change([]core.Change{{Key: fmt.Sprint(bindingPrefix, x.rng.IntN(4)), Value: value}}, func(error) {})
	default:
		for _, e := range l.exchanges {
			if e.key == d.Key {
				e.deleted = true
				h.change([]core.Change{{Key: d.Key}}, func(error) {})
			}
		}
	}
}
