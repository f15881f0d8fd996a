package sim

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
	"trine/internal/standby"
)

// The streams that a site loss adds to the usual load.
const (
	expiringLog    = logPrefix + "expiring"
	transactionLog = logPrefix + "transactions"
	retentionMs    = 2000
)

// TestSiteLossListsExactlyTheMissingMessages compares what a rejoin reports with what the promoted site has stored.
func TestSiteLossListsExactlyTheMissingMessages(t *testing.T) {
	t.Parallel()
	from, n := 1, seeds(t, 12)
	if s := os.Getenv("SIM_SEED"); s != "" {
		from, _ = strconv.Atoi(s)
		n = 1
	}
	reached := map[string]int{}
	for seed := from; seed < from+n; seed++ {
		r := runSiteLoss(uint64(seed))
		for situation, times := range r.Fired {
			reached[situation] += times
		}
		if len(r.Broken) > 0 {
			t.Errorf("SIM_SEED=%d go test -run SiteLossLists ./internal/sim: %d findings, first: %s", seed, len(r.Broken), r.Broken[0])
		}
	}
	for _, situation := range []string{"listed", "listed as expired", "listed after its retention time", "listed as delayed",
		"listed from a transaction", "listed although copied, because aborted", "listed as open", "listed from a deleted stream",
		"listed without a marker", "omitted as aborted", "omitted as completed", "omitted as received and deleted"} {
		if t.Logf("%6d %s", reached[situation], situation); n >= 12 && reached[situation] == 0 {
			t.Errorf("none of %d seeds has a message that is %s", n, situation)
		}
	}
}

// siteLoss is one run in which the first site is lost and the second one promoted.
type siteLoss struct {
	*sites
	former, promoted *site

	stored       map[*write]bool // by the promoted site
	transactions map[int64]*lossTxn
	lostAt       core.Time // when the former primary lost power; 0 if it has not
	survivors    map[*topic]bool
	copiedEnds   map[*topic]core.Offset // where the promoted site's logs have recorded the takeover
}

// lossTxn is a transaction of the former primary with several records in transactionLog.
type lossTxn struct {
	writes    []*write
	marker    record.Marker // that the former primary was asked to write; 0 if none
	confirmed bool
	marked    bool          // the former primary has confirmed the marker too
	theirs    record.Marker // the first that the promoted site has stored
	completed bool          // the promoted site has written that marker itself
}

func runSiteLoss(seed uint64) *Report {
	x := newSites(seed, "", siteTrace())
	x.fragile, x.skewed, x.calm, x.load.noTransactions = false, false, true, true
	l := &siteLoss{sites: x, former: x.both[0], promoted: x.both[1], stored: map[*write]bool{},
		transactions: map[int64]*lossTxn{}, survivors: map[*topic]bool{}, copiedEnds: map[*topic]core.Offset{}}
	l.observe()
	if x.begin() && l.addLoad() && x.settle() {
		l.loseSite()
		l.promote()
		if l.rejoin() {
			l.check()
		}
	}
	return x.report()
}

// observe adds what the nodes of a real cluster do when they start, and records what the sites do.
func (l *siteLoss) observe() {
	for _, s := range l.both {
		s.w.tiny, s.w.opt.TailBytes, s.w.opt.PauseKey = true, 2<<10, standby.StateKey
		checked := map[*host]bool{}
		s.w.onView = func(n *Node, v *shard.View) {
			if s.viewChanged(n, v); !checked[s.host(n)] {
				checked[s.host(n)] = true
				l.resumeWhenSafe(s.host(n))
			}
		}
		s.w.onForward = func(n *Node, f core.Forward) { l.forward(s.host(n), f) }
	}
	l.promoted.w.onAppend = func(entries []core.Entry) {
		l.promoted.observeAppends(entries)
		for _, e := range entries {
			if h, err := record.Parse(e.Data); e.Kind == core.EntryBatch && err == nil {
				l.noteStored(&h, e.Data)
			}
		}
	}
}

func (l *siteLoss) resumeWhenSafe(h *host) {
	h.after(2*l.wan.latency, func() {
		d, linked := h.n.Docs[standby.StateKey]
		state, _ := standby.ParseState(d.Value)
		if !linked || state.Superseded(h.s.other.state) || state.AwaitsFence(siteRules{h}, withPrefix(h.n.Streams, "")) {
			l.resumeWhenSafe(h)
			return
		}
		h.ask(&request.Resume{})
	})
}

func (l *siteLoss) noteStored(h *record.Header, batch []byte) {
	if txn := l.transactions[h.Producer]; h.Control() && txn != nil && txn.theirs == 0 {
		txn.theirs = record.MarkerOf(batch)
	}
	record.Each(batch, 1<<20, func(_ core.Offset, r *core.Record) bool { // snapshots report corrupt batches
		l.stored[l.load.writes[string(r.Value)]] = true
		return true
	})
}

// forward delivers a delayed message to the log that its key names.
func (l *siteLoss) forward(h *host, f core.Forward) {
	if h.s == l.former && l.lostAt != 0 {
		l.fail(Misreported, "the former primary has moved a message out of %s after its return", f.Stream.Name)
	}
	if f.Stream.Name != delayQueue {
		h.deadLetter(f)
		return
	}
	w := l.load.writes[string(f.Record.Value)]
	h.post(func() {
		h.produce(w.key, &write{}, func(err error) {
			w.settled = w.settled || err == nil
			h.ask(&request.Forwarded{Args: &shard.ForwardDone{Stream: f.Stream.ID, Epoch: f.Stream.Epoch, Offset: f.Offset, Err: err}})
		})
	})
}

func (l *siteLoss) addLoad() bool {
	expiring, t := l.load.definition(l.former, expiringLog)
	expiring.Keep = core.Keep{MsMax: retentionMs, SegmentMs: 300}
	t.trimmed[l.former] = 1 << 40 // so that the general checks accept any missing record
	delay, _ := l.load.definition(l.former, delayQueue)
	delay.Queue.TTLMs, delay.Queue.ForwardTo, delay.Queue.ForwardRetry = 1500, []byte(plainLog), true
	transactions, _ := l.load.definition(l.former, transactionLog)
	if err := l.await(l.former.anyHost().putting([]core.Change{{Define: expiring}, {Define: delay}, {Define: transactions}})); err != nil {
		l.fail(Stuck, "failed to create the streams: %v", err)
		return false
	}
	l.tick()
	return true
}

func (l *siteLoss) tick() {
	l.After(l.between(0, 200*core.Millisecond), l.tick)
	for _, n := range slices.Concat(l.former.w.Nodes, l.promoted.w.Nodes) {
		if n.runs() {
			core.Assert(n.j.Clean(n.now().Wall, 0) == nil, "failed to clean the journal of node %d", n.ID)
		}
	}
	h := l.former.anyHost()
	if h == nil || l.load.stopped {
		return
	}
	for range 3 {
		h.produce(expiringLog, &write{}, nil)
	}
	h.produce(delayQueue, &write{key: pick(l.sites, plainLog, trimmedLog)}, nil)
	if l.former.writable() && l.lostAt == 0 {
		producer := int64(l.load.next())
		l.transactions[producer] = &lossTxn{}
		l.continueTransaction(h, producer, 1+l.rng.IntN(3))
	}
}

// continueTransaction sends the remaining records of a transaction, and then its marker.
func (l *siteLoss) continueTransaction(h *host, producer int64, records int) {
	txn := l.transactions[producer]
	if records == 0 {
		txn.marker = pick(l.sites, record.Commit, record.Commit, record.Commit, record.Abort)
		delay := core.Time(0)
		if l.whole && txn.marker == record.Commit && h.s.writable() { // the coordinator's log is set aside too
			txn.confirmed, l.load.decided[producer], delay = true, true, l.between(0, 300*core.Millisecond)
		}
		h.after(delay, func() {
			if h.n.Streams[transactionLog] != nil {
				h.mark(producer, txn.marker, func(err error) {
					txn.marked = err == nil
					txn.confirmed = txn.confirmed || txn.marked
				})
			}
		})
		return
	}
	w := &write{txn: &siteTxn{producer: producer, sequence: int32(len(txn.writes))}}
	txn.writes = append(txn.writes, w)
	h.produce(transactionLog, w, func(err error) {
		if err == nil {
			h.after(l.between(0, 600*core.Millisecond), func() { l.continueTransaction(h, producer, records-1) })
		}
	})
}

func (h *host) mark(producer int64, marker record.Marker, done func(error)) {
	h.ask(&request.Append{Appends: []core.Append{{Stream: h.n.Streams[transactionLog].ID, WaitMax: core.Second,
		Batch: record.NewMarker(marker, producer, 1, 0, h.n.now().Wall),
		To:    appendFunc(func(_ core.Appended, err error) { done(err) })}}})
}

// loseSite cuts the link, and lets the primary continue for a moment or for longer than the retention time.
func (l *siteLoss) loseSite() {
	l.wan.slowUntil = l.now + pick(l.sites, 0, forever/2)
	l.Run(l.between(core.Second, 3*core.Second))
	l.wan.cut(forever)
	l.Run(pick(l.sites, l.between(0, core.Second), l.between(0, 2*core.Second), l.between(8*core.Second, 12*core.Second)))
	if l.chance(80) {
		l.lostAt = l.now
		for _, n := range l.former.w.Nodes {
			n.held, l.former.cuts[n.ID] = true, true
			n.PowerCut()
		}
	}
}

// promote promotes the standby, ends the transactions that it has copied, and deletes some of its streams.
func (l *siteLoss) promote() {
	s := l.promoted
	s.retry("promote", s.writable, func(w *standby.Worker, done func(error)) {
		w.Promote(standby.PromoteOptions{Force: true, Skip: pick[core.Offset](l.sites, 0, 1000)}, done)
	})
	l.Until(10*core.Second, func() bool { return s.state.Phase == standby.Primary })
	if r := s.readSite(func(name string) bool { return name == trimmedLog || name == expiringLog }); r != nil {
		for _, stream := range r.streams {
			l.copiedEnds[stream.topic] = stream.TakenOverAt
		}
	}
	for _, producer := range slices.Sorted(maps.Keys(l.transactions)) {
		if txn := l.transactions[producer]; txn.theirs == 0 && l.stored[txn.writes[0]] {
			marker := record.Abort
			if txn.marker == record.Commit && l.stored[txn.writes[len(txn.writes)-1]] && l.chance(75) {
				marker, txn.completed = record.Commit, true // the coordinator's decision was copied
			}
			if err := l.await(func(done func(error)) { s.anyHost().mark(producer, marker, done) }); err != nil {
				l.fail(Stuck, "failed to end a transaction: %v", err)
			}
		}
	}
	for range 3 {
		if stream, t := s.anyHost().topic(pick(l.sites, inQueue, workQueue, deadQueue, delayQueue, plainLog, compactedLog, expiringLog)); t != nil {
			t.deleted = true
			l.await(s.anyHost().putting([]core.Change{{Stream: stream.Name, IfID: stream.ID}})) // it may be gone already
		}
	}
	l.Run(l.between(0, 8*core.Second))
}

// rejoin brings the former primary back, and makes it the standby.
func (l *siteLoss) rejoin() bool {
	l.heal()
	if !l.Until(20*core.Second, func() bool { return l.former.state.Phase == standby.Fenced }) {
		l.stuck("the former primary is not fenced")
		return false
	}
	l.load.stopped = true
	l.Run(pick(l.sites, core.Second, 8*core.Second))
	for _, stream := range l.former.workerHost().n.Streams {
		l.survivors[l.load.topics[string(stream.Labels)]] = true
	}
	if !l.eventually(30*core.Second, 200*core.Millisecond, func() bool {
		l.repairLink()
		return l.former.state.Ready
	}) {
		l.stuck("the former primary does not rejoin")
		return false
	}
	l.Run(core.Second) // it frees what it has copied again
	return true
}

// listing is what trine link lost reports and exports.
type listing struct {
	confirmed, open map[*write]bool
	expired         map[*topic]core.OffsetRange
}

// list reads the losses as the export does, and checks that their counts agree.
func (l *siteLoss) list() (all listing, ok bool) {
	all = listing{map[*write]bool{}, map[*write]bool{}, map[*topic]core.OffsetRange{}}
	streams, ok := l.former.readLosses(map[string]bool{})
	for _, s := range streams {
		loss, h := s.loss, l.former.anyHost()
		var missing map[string]*standby.Missing
		err := l.await(func(done func(error)) {
			standby.ScanLoss(siteEnv{host: h}, siteRules{h}, loss, func() error { return nil }, func(m map[string]*standby.Missing, err error) {
				missing = m
				done(err)
			})
		})
		if err != nil || !loss.Counted || loss.State {
			l.fail(Misreported, "%+v is not ready for an export: %v", *loss, err)
		}
		messages, open, byTopic := loss.Expired, int64(0), map[string]int64{}
		for destination, m := range missing {
			for _, r := range s.records {
				isConfirmed, isOpen := within(m.Confirmed.Ranges, r.offset), within(m.Open.Ranges, r.offset)
				if !s.pending(r.offset) || !isConfirmed && !isOpen {
					continue
				}
				all.confirmed[r.write], all.open[r.write] = isConfirmed, isOpen
				if messages++; isOpen {
					open++
				}
				if byTopic[destination]++; s.topic.name == delayQueue && destination != r.key {
					l.fail(Misreported, "%v is listed under %q instead of %q", r.write, destination, r.key)
				}
			}
		}
		for _, d := range loss.Destinations {
			if d.Messages != byTopic[d.Topic] {
				l.fail(Misreported, "%+v has %d messages for %s", *loss, byTopic[d.Topic], d.Topic)
			}
		}
		// Replicas compact independently, so after a change of leader, a log can have other superseded records.
		sameRecords := !loss.Keep.Compact || len(s.stream.Members) == 1
		if sameRecords && messages != loss.Messages || open != loss.Open {
			l.fail(Misreported, "%+v has %d messages, of which %d are open", *loss, messages, open)
		}
		all.expired[s.topic] = core.OffsetRange{From: loss.From - core.Offset(loss.Expired), To: loss.From - 1}
	}
	return all, ok
}

func within(ranges []core.OffsetRange, offset core.Offset) bool {
	return slices.ContainsFunc(ranges, func(r core.OffsetRange) bool { return r.From <= offset && offset <= r.To })
}

func (l *siteLoss) check() {
	all, ok := l.list()
	if !ok {
		l.stuck("the lost messages cannot be read")
		return
	}
	for _, value := range slices.Sorted(maps.Keys(l.load.writes)) {
		if w := l.load.writes[value]; w.site == l.former && w.topic.name != positionsName && !l.lossy(w.topic) {
			if problem := l.judge(w, &all); problem != "" {
				l.fail(Misreported, "%v %s", w, problem)
			}
		}
	}
}

// judge returns what is wrong with how a write of the former primary is listed, or "".
func (l *siteLoss) judge(w *write, all *listing) string {
	txn := &lossTxn{}
	if w.txn != nil {
		txn = l.transactions[w.txn.producer]
	}
	received := l.stored[w] && (w.txn == nil || txn.theirs == record.Commit)
	confirmed := w.confirmedAt != 0 && (w.txn == nil || txn.confirmed && txn.marker == record.Commit)
	r, trimmed := all.expired[w.topic]
	expired := trimmed && w.confirmedAt != 0 && within([]core.OffsetRange{r}, w.offset)
	listed := all.confirmed[w] || all.open[w] || expired
	note := func(situation string, applies bool) {
		if applies {
			l.reached[situation]++
		}
	}
	note("listed", all.confirmed[w])
	note("listed as expired", expired)
	note("listed as open", all.open[w])
	note("listed as delayed", listed && w.topic.name == delayQueue)
	note("listed after its retention time", all.confirmed[w] && w.topic.name == expiringLog)
	note("listed from a transaction", all.confirmed[w] && w.txn != nil)
	note("listed without a marker", all.confirmed[w] && txn.confirmed && !txn.marked)
	note("listed although copied, because aborted", all.confirmed[w] && l.stored[w])
	note("listed from a deleted stream", listed && w.topic.deleted)
	note("omitted as aborted", !listed && !l.stored[w] && txn.confirmed && txn.marker == record.Abort)
	note("omitted as completed", !listed && txn.completed)
	note("omitted as received and deleted", !listed && received && w.topic.deleted && l.survivors[w.topic] && !w.settled)
	switch {
	case listed && received:
		return "is listed, but the new primary has received it"
	case w.txn != nil && (all.confirmed[w] && txn.marker != record.Commit || all.open[w] && txn.confirmed):
		return fmt.Sprintf("is listed with the wrong outcome: %+v", *txn)
	case expired && w.topic.name == expiringLog && l.lostAt != 0 && l.lostAt-w.confirmedAt < retentionMs*core.Millisecond/2:
		return "has expired after the former primary's return"
	case listed || received || !confirmed || w.settled || !l.survivors[w.topic] || l.superseded(w, all):
		return ""
	case w.offset < l.copiedEnds[w.topic] && w.offset < w.topic.trimmed[l.former]:
		return "" // the standby has copied its deletion
	}
	return "is missing, but not listed"
}

// superseded reports whether a later record with the same key in a compacted log is listed or was received.
func (l *siteLoss) superseded(w *write, all *listing) bool {
	for _, later := range l.load.writes {
		if w.topic.name == compactedLog && later.topic == w.topic && later.site == w.site && later.key == w.key &&
			(later.offset > w.offset || later.confirmedAt == 0) && (all.confirmed[later] || l.stored[later]) {
			return true
		}
	}
	return false
}
