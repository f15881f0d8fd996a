package tier

import (
	"context"
	"errors"
	"fmt"
	"math"

	"trine/internal/core"
)

// loadedIndex is the contents of an index object. A stream keeps two: those at its start and at its local start.
type loadedIndex struct {
	id      uint64
	objects []core.TierObject
}

const (
	expiryIndex = iota
	releaseIndex
)

var errOtherRecords = errors.New("this replica no longer has the same records")

// releasedMax limits the objects that one task verifies.
const releasedMax = 16

// futureMs is how far a timestamp must be in the future to count as wrong. The journal uses the same limit for segments.
const futureMs = 24 * 3_600_000

func (k *keeper) planRetention(st *stream) task {
	if m := st.Manifest; m == nil || m.Discarded {
		return nil
	}
	// A task that keeps failing, for example because an object is damaged, must not block the others.
	plans := [...]func(*stream) task{k.planDiscard, k.planExpiry, k.planRelease, k.planIndex}
	for i := range plans {
		if t := plans[(i+st.jobs[retentionJob].failures)%len(plans)](st); t != nil {
			return t
		}
	}
	return nil
}

// planDiscard ends tiered storage for a stream that asks for it, or that has no use for it any more.
func (k *keeper) planDiscard(st *stream) task {
	switch m, settings := st.Manifest, k.settings(st); {
	case settings.Upload || !settings.Discard && m.HasObjects():
		return nil
	case m.Start < m.Local: // these records go even if a replica delays the rest
		return func(done func(error)) { k.request(st, core.TierRequest{Trim: m.Local}, done) }
	default:
		return k.updateTask(st, core.ManifestUpdate{Op: core.ManifestDiscard, Directory: m.Directory})
	}
}

// limit is a rule for how long, and up to which size, records are kept. Zero fields mean no limit.
type limit struct {
	ms, bytes int64
	now       core.Now
	stampOf   func(*core.TierObject) core.Stamp
}

// exceeded returns the first objects of a list that the limit does not keep. later is the size of what follows them.
func (l *limit) exceeded(objects []core.TierObject, later int64) []core.TierObject {
	if l.bytes > 0 {
		later += bytesOf(objects)
	}
	for i := range objects {
		later -= objects[i].Bytes
		if old := l.ms > 0 && l.stampOf(&objects[i]) < l.now.RetentionCutoff(l.ms); !old && (l.bytes == 0 || later < l.bytes) {
			return objects[:i]
		}
	}
	return objects
}

func bytesOf(objects []core.TierObject) (bytes int64) {
	for i := range objects {
		bytes += objects[i].Bytes
	}
	return bytes
}

// page returns the data objects from an offset on, up to the end of the index that contains it, and the size of all
// later objects. If that index must be downloaded first, it returns a task for that instead.
func (k *keeper) page(st *stream, slot int, from core.Offset) (objects []core.TierObject, later int64, load task) {
	objects = core.ObjectsFrom(st.Manifest.Objects, from)
	if len(objects) == 0 || objects[0].Listed == 0 {
		st.indexes[slot] = loadedIndex{}
		return objects, 0, nil
	}
	if index := &st.indexes[slot]; index.id == objects[0].ID {
		return core.ObjectsFrom(index.objects, from), bytesOf(objects[1:]), nil
	}
	if !k.bucket.ready() {
		return nil, 0, nil
	}
	at := st.locate(&objects[0])
	return nil, 0, func(done func(error)) {
		var f *footer
		k.background(func(ctx context.Context) (err error) {
			f, err = k.loadFooter(ctx, at)
			return err
		}, func(err error) {
			if k.noteResult(at, nil, err); err == nil {
				st.indexes[slot] = loadedIndex{at.object.ID, f.objects}
			}
			done(err)
		})
	}
}

// planExpiry applies the stream's retention to its objects. If none remains, the disks apply it again.
func (k *keeper) planExpiry(st *stream) task {
	keep := &st.Stream.Keep
	if keep.MsMax == 0 && keep.BytesMax == 0 {
		return nil
	}
	now := k.runtime.Now()
	l := limit{ms: keep.MsMax, bytes: keep.BytesMax, now: now, stampOf: func(o *core.TierObject) core.Stamp {
		// An index with a wrong timestamp may also list objects with valid ones, so its objects expire one by one.
		if o.MaxStamp < 0 || o.Listed == 0 && o.MaxStamp > now.Wall+futureMs {
			return o.Created
		}
		return max(o.MaxStamp, st.Stream.RestoredAt)
	}}
	expired := l.exceeded(st.Manifest.Objects, st.PendingBytesMin)
	if len(expired) == 0 {
		objects, later, load := k.page(st, expiryIndex, st.Manifest.Start)
		if expired = l.exceeded(objects, later+st.PendingBytesMin); len(expired) == 0 {
			return load
		}
	}
	return func(done func(error)) { k.request(st, core.TierRequest{Trim: expired[len(expired)-1].Next}, done) }
}

// planRelease applies the local retention. The disks keep their records until the objects have been verified.
func (k *keeper) planRelease(st *stream) task {
	settings, m := k.settings(st), st.Manifest
	if !settings.Upload || settings.LocalMs == 0 && settings.LocalBytes == 0 || !k.bucket.ready() {
		return nil
	}
	l := limit{ms: settings.LocalMs, bytes: settings.LocalBytes, now: k.runtime.Now(),
		stampOf: func(o *core.TierObject) core.Stamp { // a timestamp in the future must not fill the disks
			if o.MaxStamp < 0 {
				return o.Created
			}
			return min(o.MaxStamp, o.Created)
		}}
	objects, later, load := k.page(st, releaseIndex, m.Local)
	if objects = l.exceeded(objects, later+st.PendingBytes); len(objects) == 0 {
		return load
	}
	objects = objects[:min(len(objects), releasedMax)]
	return func(done func(error)) {
		k.verifyAll(st, m.Directory, objects, func(intact int, err error) {
			if intact == 0 {
				done(err)
				return
			}
			k.updateTask(st, core.ManifestUpdate{Op: core.ManifestRelease, Directory: m.Directory, Local: objects[intact-1].Next})(done)
		})
	}
}

// verifyAll verifies objects until one fails, and reports how many have passed.
func (k *keeper) verifyAll(st *stream, directory string, objects []core.TierObject, done func(int, error)) {
	if len(objects) == 0 {
		done(0, nil)
		return
	}
	k.verify(st, &location{st.id, directory, objects[0]}, func(err error) {
		if err != nil {
			done(0, err)
			return
		}
		k.verifyAll(st, directory, objects[1:], func(intact int, err error) { done(intact+1, err) })
	})
}

// verify checks that an object exists and has its footer. If not, it uploads the object again or reports the damage.
func (k *keeper) verify(st *stream, at *location, done func(error)) {
	k.checkFooter(at, func(damage error) {
		if o := &at.object; !isDamage(damage) || o.Listed > 0 || o.Base < st.LocalStart {
			k.noteResult(at, nil, damage)
			done(damage)
			return
		}
		k.repair(at, func(err error) {
			if err == nil {
				k.opt.Log.Warn("uploaded a damaged object again", "stream", st.Stream.Name, "key", at.key(), "damage", damage)
				damage = nil
			}
			k.noteResult(at, nil, damage)
			done(err)
		})
	})
}

func (k *keeper) checkFooter(at *location, done func(error)) {
	k.background(func(ctx context.Context) error {
		_, err := k.loadFooter(ctx, at)
		return err
	}, done)
}

// repair builds an object from the disk, uploads it if it equals the original, and reads its footer back.
func (k *keeper) repair(at *location, done func(error)) {
	rebuilt := *at
	d := &draft{next: at.object.Base, end: at.object.Next, bytesMax: math.MaxInt64, spanMs: math.MaxInt64}
	k.write(&rebuilt, d, func() error {
		if rebuilt.object != at.object {
			return fmt.Errorf("failed to upload %s again: %w", at.key(), errOtherRecords)
		}
		return nil
	}, func(err error) {
		if err != nil {
			done(err)
			return
		}
		k.checkFooter(at, done) // whatever has lost the first upload may lose this one too
	})
}

// planIndex moves the oldest data objects into an index, which keeps the stream's checkpoints small.
func (k *keeper) planIndex(st *stream) task {
	objects := st.Manifest.DataObjects()
	if len(objects) < 2*k.opt.IndexObjects || !k.bucket.ready() {
		return nil
	}
	return func(done func(error)) {
		at := st.locate(&core.TierObject{ID: k.runtime.Random(), Created: k.runtime.Now().Wall})
		parts := buildIndex(&at.object, objects[:k.opt.IndexObjects])
		finish := func(err error) {
			if err != nil {
				st.sweep.fullAt = 0 // the object may exist
			}
			done(err)
		}
		k.background(func(ctx context.Context) error { return k.put(ctx, at.key(), parts) }, func(err error) {
			if err != nil {
				finish(err)
				return
			}
			k.updateTask(st, core.ManifestUpdate{Op: core.ManifestIndex, Directory: at.directory, Object: &at.object})(finish)
		})
	}
}
