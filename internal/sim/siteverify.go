package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/standby"
)

// promotion is a takeover without the other site's consent.
type promotion struct {
	site   *site
	term   int64
	undone bool                   // the other site was promoted instead of rejoining
	report *standby.Promotion     // nil unless a standby was promoted
	ends   map[*topic]core.Offset // from the report
}

func (x *sites) promotionOf(s *site, term int64) *promotion {
	for _, p := range x.promotions {
		if p.site == s && p.term == term {
			return p
		}
	}
	return nil
}

// promotionAfter returns the first promotion that can have lost what a site confirmed in a term, or nil.
func (x *sites) promotionAfter(s *site, term int64) *promotion {
	for _, p := range x.promotions {
		if p.site != s && p.term > term && !p.undone {
			return p
		}
	}
	return nil
}

// fetchReport asks for the report, and checks that the promoted site is consistent.
func (p *promotion) fetchReport() bool {
	s, x := p.site, p.site.x
	if s.state.TookOver != p.term {
		return true
	}
	var report *standby.Promotion
	err := s.command(func(w *standby.Worker, done func(error)) {
		w.Promotion(func(r *standby.Promotion) {
			report = r
			done(nil)
		})
	})
	h := s.workerHost()
	if err != nil || h == nil || h.worker.State() != s.state {
		return false
	}
	if report == nil {
		x.fail(Misreported, "%s has no report on its promotion", s.name)
		return true
	}
	x.log("%s: %+v", s.name, *report)
	p.report, p.ends = report, map[*topic]core.Offset{}
	if !slices.Equal(report.LeftOut, leftOut(h.n.Docs[standby.Prefix+"promotion"])) {
		x.fail(Misreported, "%+v does not name the streams that were left out", *report)
	} else if len(report.LeftOut) > 0 {
		x.count("promotion with a stream left out")
	}
	for _, l := range report.Streams {
		if stream, t := h.topic(l.Name); t != nil && l.End >= 0 && stream.Origin != 0 && !t.deleted {
			p.ends[t] = l.End
		}
	}
	r := s.readSite(isLive)
	if r != nil {
		x.checkConsistency(r)
	}
	return r != nil
}

// excuseLeftOut excuses the streams that a promotion's report names as left out.
func (x *sites) excuseLeftOut(names []string) {
	for _, t := range x.load.ordered {
		t.excused = t.excused || slices.Contains(names, t.name)
	}
	if slices.ContainsFunc(pipeline, func(name string) bool { return slices.Contains(names, name) }) {
		for _, m := range x.load.messages {
			m.excused = true
		}
	}
}

// verify checks that each confirmed write is either on the primary or was set aside after a promotion. It reports
// whether it could read both sites.
func (x *sites) verify() bool {
	primary, follower := x.roles()
	states := [2]standby.State{primary.state, follower.state}
	confirmed, exchanges := x.load.confirmed, x.load.exchanges
	live := primary.readSite(isLive)
	if live == nil {
		return false
	}
	lost, lostKeys := map[*site][]*streamSnapshot{}, map[string]bool{}
	for _, s := range x.both {
		var ok bool
		if lost[s], ok = s.readLosses(lostKeys); !ok {
			return false
		}
	}
	if states != [2]standby.State{primary.state, follower.state} {
		return false
	}
	for _, s := range x.both {
		for _, stream := range lost[s] {
			x.checkLoss(stream, live.byTopic[stream.topic])
		}
	}
	for _, w := range confirmed {
		if !w.done {
			x.checkWrite(w, live.byTopic[w.topic], lost[w.site])
		}
	}
	for _, e := range exchanges {
		if _, present := live.documents[e.key]; present || e.deleted {
			continue
		}
		if x.reached["lost document reported"]++; !lostKeys[e.key] || x.promotionAfter(e.site, e.term) == nil {
			x.fail(Lost, "the primary lacks %s, which %s confirmed in term %d", e.key, e.site.name, e.term)
		}
	}
	return true
}

// readLosses returns the streams that a site has set aside, and adds the keys of its lost documents to keys.
func (s *site) readLosses(keys map[string]bool) (streams []*streamSnapshot, ok bool) {
	r := s.readSite(isLost)
	if r == nil {
		return nil, false
	}
	losses, changes := standby.Losses(siteEnv{host: r.host}.Documents)
	for _, c := range changes {
		for _, change := range c.Changes {
			keys[change.Key] = true
		}
	}
	for _, l := range losses {
		i := slices.IndexFunc(r.streams, func(s *streamSnapshot) bool { return s.stream.Name == l.StoredAs })
		if i < 0 {
			return nil, false
		}
		r.streams[i].loss = &l
		streams = append(streams, r.streams[i])
	}
	return streams, true
}

// checkLoss checks that a Loss counts its messages correctly, and has none that the primary has too.
func (x *sites) checkLoss(s, live *streamSnapshot) {
	l, messages := s.loss, int64(0)
	exact := !x.lossy(s.topic) && !l.State
	keys := map[string]bool{}
	for _, r := range s.records {
		if r.offset < l.From || r.offset >= l.End || !s.pending(r.offset) {
			continue
		}
		// Replicas compact independently, so the one that was counted may have only one record of each key.
		superseded := l.Keep.Compact && len(s.stream.Members) > 1 && keys[r.key]
		if !superseded && (r.txn == nil || s.markers[r.txn.producer] != record.Abort) {
			messages, keys[r.key] = messages+1, true
		}
		if r.setAside = true; live == nil || !exact {
			continue
		}
		if _, both := live.offsets[r.write]; both {
			x.fail(Misreported, "%+v includes %v, which the primary has", *l, r.write)
		}
	}
	if exact && (messages > l.Messages || l.Queue && l.From > 0 && messages < l.Messages) {
		x.fail(Misreported, "%+v has %d messages", *l, messages)
	}
}

// checkWrite checks one confirmed write, given its stream on the primary and what its site has set aside.
func (x *sites) checkWrite(w *write, live *streamSnapshot, lost []*streamSnapshot) {
	t, p := w.topic, x.promotionAfter(w.site, w.term)
	if live != nil {
		offset, present := live.offsets[w]
		if present && offset != w.offset && w.offset >= 0 && !x.lossy(t) {
			x.fail(Differs, "the primary has %v at offset %d", w, offset)
		}
		if present && live.pending(offset) {
			return
		}
	}
	w.done = true
	end, listed := core.Offset(0), false
	if p != nil {
		end, listed = p.ends[t]
	}
	inTail := listed && w.offset >= end
	replaced := func(s *streamSnapshot) bool { return s != nil && s.topic == t && s.replaces(w) }
	switch {
	case w.settled || t.deleted || x.lossy(t) || w.offset >= 0 && w.offset < t.trimmed[w.site]:
	case w.setAside && t.late, t.name == positionsName && p != nil:
	case w.setAside && p == nil:
		x.fail(Lost, "%v was set aside without a promotion", w)
	case w.setAside:
		x.reached["lost message reported"]++
		x.checkReport(w, lost)
	case slices.ContainsFunc(lost, replaced):
	case p != nil && w.txn != nil && w.txn.aborted: // a rejoin keeps no stream that has lost only aborted records
	case !inTail && (replaced(live) || w.offset >= 0 && w.offset < t.trimmed[w.site.other]):
	default:
		x.fail(Lost, "%v is neither on the primary nor set aside", w)
	}
}

// checkReport checks that the report on a promotion covers a write that it has lost.
func (x *sites) checkReport(w *write, lost []*streamSnapshot) {
	i := slices.IndexFunc(lost, func(s *streamSnapshot) bool { _, has := s.offsets[w]; return has && w.offset >= s.loss.From })
	if i < 0 {
		x.fail(Misreported, "%v was set aside by the other site", w)
		return
	}
	p := x.promotionOf(w.site.other, lost[i].loss.Term)
	if p == nil || p.term <= w.term {
		x.fail(Lost, "%v was set aside in term %d, which no later promotion began", w, lost[i].loss.Term)
		return
	}
	if p.report == nil {
		return
	}
	if w.offset >= 0 && w.offset < p.ends[w.topic] || !x.skewed && stampAt(w.confirmedAt) < p.report.CopiedAt {
		x.fail(Misreported, "%v is lost, but not covered by %+v", w, *p.report)
	}
	if w.txn == nil || p.report.Transactions == nil {
		return
	}
	for _, marker := range w.txn.commits {
		if marker.site != w.site || marker.term != w.term || marker.offset >= p.ends[marker.topic] ||
			marker.offset < marker.topic.trimmed[w.site] {
			continue
		}
		x.reached["incomplete transaction reported"]++
		if !slices.ContainsFunc(p.report.Transactions, func(t standby.Transaction) bool { return t.Producer == w.txn.producer }) {
			x.fail(Misreported, "the transaction of %v is committed in %s, but not in %+v", w, marker.topic.name, *p.report)
		}
	}
}

// converge waits until both ends report a complete copy and the sites are equal.
func (x *sites) converge() bool {
	difference := ""
	equal := x.eventually(20*core.Second, 500*core.Millisecond, func() bool {
		x.repairLink()
		difference = ""
		for _, s := range x.both {
			status := s.status()
			// A site's cluster time can remain wrong after its clocks were corrected.
			wrongClock := x.skewed && strings.Contains(fmt.Sprint(status.Error), "synchronize the clocks")
			if status.Backlog != 0 || len(status.Behind) > 0 || status.Error != nil && !wrongClock || !status.Connected {
				return false
			}
		}
		a, b := x.both[0].readSite(isLive), x.both[1].readSite(isLive)
		if a == nil || b == nil {
			return false
		}
		difference = compareSites(a, b)
		return difference == ""
	})
	switch {
	case equal:
	case difference == "":
		x.stuck("the link does not converge")
	default:
		x.fail(Differs, "%s", difference)
	}
	return equal
}

func compareSites(a, b *snapshot) string {
	if len(a.streams) != len(b.streams) || !maps.Equal(a.documents, b.documents) || !slices.Equal(a.positions, b.positions) {
		return fmt.Sprintf("A has %d streams, %v and %v; B has %d streams, %v and %v",
			len(a.streams), a.documents, a.positions, len(b.streams), b.documents, b.positions)
	}
	for i, s := range a.streams {
		if ours, theirs := s.describe(), b.streams[i].describe(); ours != theirs {
			return fmt.Sprintf("A has %s; B has %s", ours, theirs)
		}
	}
	return ""
}

// describe returns what must be equal in both sites. Compaction and the removal of settled messages are local.
func (s *streamSnapshot) describe() string {
	text := fmt.Appendf(nil, "%s, end %d, stable %d", s.topic.label, s.Committed, s.Stable)
	if s.Queue == nil && !s.stream.Keep.Compact {
		text = fmt.Appendf(text, ", start %d", s.Start)
	}
	for _, r := range s.records {
		if s.pending(r.offset) && !s.replaces(&write{key: r.key, offset: r.offset}) {
			text = fmt.Appendf(text, ", %d=%.8s", r.offset, r.value)
		}
	}
	return string(text)
}

// drain waits until every confirmed message has passed the pipeline, unless it was set aside.
func (x *sites) drain() {
	var missing *message
	drained := func() bool {
		for _, missing = range x.load.messages {
			if !missing.consumed && !x.destroyed(missing) &&
				slices.ContainsFunc(missing.writes, func(w *write) bool { return w.confirmedAt != 0 }) &&
				!slices.ContainsFunc(missing.writes, func(w *write) bool { return w.setAside }) {
				return false
			}
		}
		return true
	}
	if !x.eventually(20*core.Second, 200*core.Millisecond, drained) {
		x.fail(Vanished, "no consumer received %v", missing.writes)
	}
	x.settle()
}
