package standby

import (
	"cmp"
	"errors"
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// A cluster that starts from a copy of its disks issues stream IDs, revisions, epochs and offsets a second time, and
// cannot notice that itself. The standby notices it for both:
//
//   - The primary writes a mark to its catalog before it reports a definition, a document or a leader epoch.
//   - The standby stores the primary's marks before it applies that report.
//   - The standby copies only from a cluster whose catalog still has the last mark that it has stored.
//
// A primary that has the mark also has everything that it reported before. Its numbers therefore mean what they meant,
// and whatever it no longer lists was deleted. If it lacks the mark, the histories have forked, and nothing is copied
// or deleted until an operator decides.

// The documents with the marks of the local cluster, and with those that it has stored as a standby.
const (
	historyKey  = Prefix + "history"
	followedKey = Prefix + "followed"
)

const (
	marksMax       = 64 // a standby that returns with an older mark counts as forked
	forkedInterval = core.Second
)

var errForked = errors.New("the primary no longer has changes that the standby has copied, for example because it was " +
	"started from a disk snapshot; copying has stopped. On the standby, run `trine link promote --force` to continue " +
	"with the standby's data, or `trine link rejoin` to continue with the primary's")

// mark is a point in a cluster's history. No process survives a restore, so a restored cluster never repeats a mark.
type mark struct {
	Process  core.Incarnation // that wrote it
	Revision core.Revision
}

func (m *mark) fields(c *wire.Coder) {
	wire.Name(c, 1, &m.Process)
	wire.Int(c, 2, &m.Revision)
}

// history has the last mark of each process that has answered polls, oldest first.
type history []mark

func (h *history) fields(c *wire.Coder) { wire.List(c, 1, (*[]mark)(h), (*mark).fields) }

// last returns the newest mark, or nil.
func (h history) last() *mark {
	if len(h) == 0 {
		return nil
	}
	return &h[len(h)-1]
}

// contains reports whether the history leads through m. Every history contains nil.
func (h history) contains(m *mark) bool {
	return m == nil || slices.ContainsFunc(h, func(own mark) bool { return own.Process == m.Process && own.Revision >= m.Revision })
}

// commonRevision returns the revision up to which two histories of a cluster are known to be the same, or 0.
func (h history) commonRevision(other history) (common core.Revision) {
	for _, a := range h {
		for _, b := range other {
			if a.Process == b.Process {
				common = max(common, min(a.Revision, b.Revision))
			}
		}
	}
	return common
}

// ownHistory returns the history of the local cluster. The revision of its last mark is that of the document.
func ownHistory(env Env) (h history) {
	d, _ := env.Get(historyKey)
	if wire.Decode(d.Value, h.fields) != nil || len(h) == 0 {
		return nil
	}
	h.last().Revision = d.Revision
	return h
}

// writeMark extends the history of the local cluster, and returns it.
func (w *Worker) writeMark(done func(history, error)) {
	process := w.env.Self().Incarnation
	previous, _ := w.env.Get(historyKey)
	h := slices.DeleteFunc(ownHistory(w.env), func(m mark) bool { return m.Process == process })
	h = append(h[max(len(h)+1-marksMax, 0):], mark{Process: process})
	change := core.Change{Key: historyKey, Value: wire.Append(nil, h.fields), Expect: cmp.Or(previous.Revision, core.NoRevision)}
	w.put([]core.Change{change}, func(err error) { done(ownHistory(w.env), err) })
}

// requireMark calls done with nil if the history of the local cluster contains m. done can run inside the call.
func requireMark(env Env, m *mark, done func(error)) {
	if m == nil || ownHistory(env).contains(m) {
		done(nil)
		return
	}
	env.Sync(func(err error) {
		if err == nil && !ownHistory(env).contains(m) {
			err = core.Fail("fetch", core.Conflict, "%v", errForked)
		}
		done(err)
	})
}

// followed is the history of the other cluster that the local copies belong to.
type followed struct {
	Term    int64 // in which the local cluster stored it
	History history
}

func (f *followed) fields(c *wire.Coder) {
	wire.Int(c, 1, &f.Term)
	wire.List(c, 2, (*[]mark)(&f.History), (*mark).fields)
}

// lastFollowed returns what the local cluster stored when it last was a standby.
func (w *Worker) lastFollowed() (f followed) {
	if d, _ := w.env.Get(followedKey); wire.Decode(d.Value, f.fields) != nil {
		return followed{}
	}
	return f
}

// requiredMark returns the mark that the primary must have, or nil. A takeover voids the marks from before it.
func (w *Worker) requiredMark() *mark {
	if f := w.lastFollowed(); f.Term >= w.state.TookOver {
		return f.History.last()
	}
	return nil
}

// follow returns the change that stores the primary's history.
func (w *Worker) follow(term int64, h history) core.Change {
	previous, _ := w.env.Get(followedKey)
	return core.Change{Key: followedKey, Value: wire.Append(nil, (&followed{term, h}).fields),
		Expect: cmp.Or(previous.Revision, core.NoRevision)}
}

// checkHistory reports whether a response continues the history of the local copies, and may be applied.
func (f *follower) checkHistory(r *pollResponse, done func(ok bool)) {
	w := f.w
	if r.Session != f.session || r.History != nil {
		w.forked = !r.History.contains(w.requiredMark())
	}
	if w.forked || r.History == nil {
		f.historyError = nil
		done(!w.forked)
		return
	}
	f.unapplied = true
	w.put([]core.Change{w.follow(w.state.Term, r.History)}, func(err error) {
		if f.historyError = err; err == nil {
			f.mark = r.History.last()
		}
		if !f.stopped {
			done(err == nil)
		}
	})
}

// mark completes a response with the history, after it has written a mark for anything new that the response reports.
// stored is the standby's last mark.
func (s *source) mark(r *pollResponse, stored *mark, full bool, done func(*pollResponse, error)) {
	newEpoch := func(p core.Progress) bool { return p.Epoch > s.streams[p.Stream].markedEpoch }
	changed := full || len(r.Streams)+len(r.Removed)+len(r.Documents) > 0 || slices.ContainsFunc(r.Progress, newEpoch)
	if !changed {
		// If the response with a mark was lost, this one repeats the epochs that the mark covers.
		if h := ownHistory(s.w.env); h != nil && (stored == nil || *stored != *h.last()) {
			r.History = h
		}
		done(r, nil)
		return
	}
	s.w.writeMark(func(h history, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		for _, p := range r.Progress {
			if x := s.streams[p.Stream]; x != nil {
				x.markedEpoch = max(x.markedEpoch, p.Epoch)
			}
		}
		if r.History = h; full {
			f := s.w.lastFollowed()
			r.Followed = &f
		}
		done(r, nil)
	})
}

// forkRevision reports whether a former primary and the cluster that sent r have data from different histories of
// either cluster. If so, it also returns the local revision up to which the other cluster can have copied the catalog.
func (w *Worker) forkRevision(r *pollResponse, peer State) (copied core.Revision, forked bool) {
	if w.state.TookOver > peer.TookOver { // this cluster was the last to copy
		return peer.CopiedRevision, !r.History.contains(w.lastFollowed().History.last())
	}
	own, f := ownHistory(w.env), r.Followed
	if f == nil || f.Term < w.state.Term || own.contains(f.History.last()) {
		return peer.CopiedRevision, false
	}
	return min(peer.CopiedRevision, own.commonRevision(f.History)), true
}
