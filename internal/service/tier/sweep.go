package tier

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strconv"

	"trine/internal/core"
)

const (
	fullSweepInterval = 24 * core.Hour
	removalInterval   = core.Hour

	// orphanAgeMs is the age from which an unlisted object is deleted in any case. The core accepts no object that is
	// older than an hour, and the rest allows for wrong clocks.
	orphanAgeMs = 24 * 3_600_000
)

var errInterrupted = errors.New("the check of the objects was interrupted")

// sweepState schedules the sweeps of one stream. A sweep runs Options.DeleteDelay after it was found to be necessary.
type sweepState struct {
	directory string
	swept     core.Offset // the objects below it are deleted
	fullAt    core.Time   // when the whole directory is listed again

	// discardedEnd is the End of a manifest that was reopened. Its objects become garbage as the new ones pass them.
	discardedEnd core.Offset

	due     core.Time   // of the next sweep; 0: none is scheduled
	horizon core.Offset // below which that sweep deletes expired objects
}

// expiredBelow returns the offset below which a manifest needs no objects.
func expiredBelow(m *core.Manifest) core.Offset {
	if m.Discarded {
		return math.MaxInt64
	}
	return m.Start
}

func (k *keeper) planSweep(st *stream) task {
	m, s, now := st.Manifest, &st.sweep, k.now()
	if m == nil {
		return nil
	}
	if s.directory != m.Directory {
		*s = sweepState{directory: m.Directory}
	}
	if s.due == 0 && (expiredBelow(m) > s.swept || now >= s.fullAt) {
		s.due, s.horizon = now+core.Time(k.opt.DeleteDelay), expiredBelow(m)
	}
	switch restored := k.record.markerRestored; {
	case !k.bucket.ready():
		return nil
	case restored != 0 && restored != st.checked && m.HasObjects():
		return func(done func(error)) {
			w := &sweep{keeper: k, stream: st.id, directory: m.Directory, limit: math.MaxInt64, listedEnd: m.End, full: true, checkOnly: true}
			w.run(st, func(err error) {
				if err == nil {
					st.checked = restored
				}
				done(err)
			})
		}
	case s.due == 0 || now < s.due:
		return nil
	}
	return func(done func(error)) {
		w := &sweep{keeper: k, stream: st.id, directory: m.Directory, horizon: s.horizon, limit: s.horizon, listedEnd: m.End}
		due := s.due // it changes if the manifest is reopened meanwhile
		if w.full = now >= s.fullAt; w.full {
			w.limit, s.fullAt = math.MaxInt64, now+fullSweepInterval
		}
		w.run(st, func(err error) {
			current := err == nil && s.directory == w.directory && s.due == due
			if current {
				s.due, s.swept = 0, w.horizon
			}
			if w.full && (!current || m.End < s.discardedEnd) {
				s.fullAt = 0
			}
			done(err)
		})
	}
}

// sweep compares a stream's directory with its manifest. Unless it is full, it looks only at the expired offsets.
type sweep struct {
	*keeper
	stream    core.StreamID
	directory string
	horizon   core.Offset
	limit     core.Offset // objects that begin here or above are not considered
	listedEnd core.Offset // the manifest's End before the listing
	full      bool
	checkOnly bool // it deletes nothing, so it need not wait for Options.DeleteDelay

	found      []storedObject
	manifest   *core.Manifest // read after the listing
	localStart core.Offset
	keep       core.Keep
	suspects   []core.TierObject // are in the manifest, but not in the listing
}

type storedObject struct {
	key  string
	size int64
}

func (w *sweep) run(st *stream, done func(error)) {
	w.background(w.list, func(err error) {
		if err != nil {
			done(err)
			return
		}
		w.request(st, core.TierRequest{}, func(err error) {
			if err != nil || st.Manifest == nil || st.Manifest.Directory != w.directory {
				done(err)
				return
			}
			w.manifest, w.keep, w.horizon = st.Manifest, st.Stream.Keep, min(w.horizon, expiredBelow(st.Manifest))
			if w.localStart = st.LocalStart; st.Stream.Role == core.RoleFenced {
				w.keep = core.Keep{}
			}
			w.background(w.deleteGarbage, func(err error) {
				switch {
				case err != nil:
					done(err)
				case w.horizon == math.MaxInt64:
					w.updateTask(st, core.ManifestUpdate{Op: core.ManifestClose, Directory: w.directory})(done)
				default:
					w.checkSuspects(st, nil, done)
				}
			})
		})
	})
}

func (w *sweep) list(ctx context.Context) error {
	prefix := w.directory
	if w.full {
		prefix = path.Dir(prefix)
	}
	return w.opt.Store.List(ctx, prefix+"/", func(key string, size int64) bool {
		o, ok := parseKey(key)
		if ok && o.Base >= w.limit {
			return false
		}
		if ok {
			w.found = append(w.found, storedObject{key, size})
		}
		return true
	})
}

// deleteGarbage deletes the objects that the manifest will never need, and sets suspects.
func (w *sweep) deleteGarbage(ctx context.Context) error {
	listed, unknown, err := w.expand(ctx)
	if err != nil {
		return err
	}
	sizes := make(map[string]int64, len(w.found))
	for _, f := range w.found {
		sizes[f.key] = f.size
	}
	for _, o := range listed {
		key := Key(w.directory, &o)
		suspect := w.full && o.Next <= w.listedEnd && sizes[key] != footerPosition(&o)+o.FooterBytes
		if suspect && (len(w.suspects) < damageMax || o.Base >= w.localStart) { // the latter can be uploaded again
			w.suspects = append(w.suspects, o)
		}
		delete(sizes, key)
	}
	if w.checkOnly {
		return nil
	}
	var garbage []string
	for _, f := range w.found {
		if _, unlisted := sizes[f.key]; unlisted && w.isGarbage(f.key, unknown) {
			garbage = append(garbage, f.key)
		}
	}
	return w.delete(ctx, garbage)
}

// expand returns the objects in the manifest and in its indexes, and the indexes whose contents are unknown.
func (w *sweep) expand(ctx context.Context) (listed, unknown []core.TierObject, err error) {
	for _, o := range w.manifest.Objects {
		if listed = append(listed, o); o.Listed == 0 || o.Base >= w.limit {
			continue
		}
		switch f, err := w.loadFooter(ctx, &location{w.stream, w.directory, o}); {
		case isDamage(err):
			unknown, w.suspects = append(unknown, o), append(w.suspects, o)
		case err != nil:
			return nil, nil, err
		default:
			listed = append(listed, core.ObjectsFrom(f.objects, w.manifest.Start)...)
		}
	}
	return listed, unknown, nil
}

// isGarbage reports whether an object that the manifest does not list can be deleted.
func (w *sweep) isGarbage(key string, unknown []core.TierObject) bool {
	o, _ := parseKey(key)
	m, now := w.manifest, w.runtime.Now()
	orphaned := o.Created < now.RetentionCutoff(orphanAgeMs)
	switch data := m.DataObjects(); {
	case w.onHold(): // only the retention applies
		return path.Dir(key) == w.directory && o.Next <= w.horizon
	case path.Dir(key) != w.directory: // it belongs to a manifest that was lost, and may be the only copy of its records
		return w.keep.MsMax > 0 && orphaned && o.Created < now.RetentionCutoff(w.keep.MsMax)
	case o.Next <= expiredBelow(m):
		return o.Next <= w.horizon
	case slices.ContainsFunc(unknown, func(index core.TierObject) bool { return o.Base >= index.Base && o.Next <= index.Next }):
		return false
	case o.Listed > 0 && len(data) > 0:
		return o.Base < data[0].Base || orphaned
	default:
		return o.Base < m.End || orphaned
	}
}

// checkSuspects repairs the objects that seem to be missing, or reports them as damage. It ends with the last
// failure that another sweep may overcome.
func (w *sweep) checkSuspects(st *stream, failure error, done func(error)) {
	if len(w.suspects) == 0 || st.gone || !w.bucket.ready() {
		if len(w.suspects) > 0 {
			failure = errInterrupted
		}
		done(failure)
		return
	}
	at := &location{w.stream, w.directory, w.suspects[0]}
	w.suspects = w.suspects[1:]
	w.verify(st, at, func(err error) {
		if err != nil && !isDamage(err) && !errors.Is(err, errOtherRecords) && !errors.Is(err, errNoBatches) {
			failure = err
		}
		w.checkSuspects(st, failure, done)
	})
}

func (s *Service) delete(ctx context.Context, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	err := s.opt.Store.Delete(ctx, keys)
	s.counters.delete.add(int64(len(keys)), err)
	return err
}

type removalState struct {
	due  core.Time
	busy bool
}

// sweepRemoved deletes the objects of deleted streams. Every node does so, because any of them may be gone. A stream's
// ID is never reused, so a directory is garbage if the metadata lacks its stream after it was listed.
func (k *keeper) sweepRemoved() {
	r := &k.removal
	if r.busy || k.now() < r.due || !k.bucket.ready() {
		return
	}
	r.busy, r.due = true, k.now()+removalInterval
	finish := func(err error) {
		if r.busy = false; err != nil {
			r.due = min(r.due, k.now()+min(core.Time(k.opt.DeleteDelay), core.Minute))
			k.opt.Log.Warn("failed to delete the objects of deleted streams; retrying", "err", err)
		}
	}
	prefix := k.bucket.cluster + "/"
	var names []string
	k.background(func(ctx context.Context) (err error) {
		names, err = k.opt.Store.Directories(ctx, prefix)
		return err
	}, func(err error) {
		if err != nil || len(names) == 0 {
			finish(err)
			return
		}
		k.node.Sync(func(err error) {
			if err != nil || k.onHold() { // a stream that was created after a snapshot looks like a deleted one
				k.after(0, func() { finish(err) })
				return
			}
			streams := k.node.List("") // no stream is being renamed during this callback
			k.background(func(ctx context.Context) error { return k.deleteRemoved(ctx, prefix, names, streams) }, finish)
		})
	})
}

// deleteRemoved empties the directories that belong to none of the streams.
func (s *Service) deleteRemoved(ctx context.Context, prefix string, names []string, streams []*core.Stream) error {
	exists := map[core.StreamID]bool{}
	for _, st := range streams {
		exists[st.ID] = true
	}
	for _, name := range names {
		id, err := strconv.ParseUint(name, 10, 64)
		if err != nil || exists[core.StreamID(id)] {
			continue
		}
		var keys []string
		err = s.opt.Store.List(ctx, prefix+name+"/", func(key string, _ int64) bool {
			if _, ok := parseKey(key); ok {
				keys = append(keys, key)
			}
			return true
		})
		if err == nil {
			err = s.delete(ctx, keys)
		}
		if err != nil {
			return fmt.Errorf("delete %s%s/: %w", prefix, name, err)
		}
	}
	return nil
}
