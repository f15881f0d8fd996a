package tier

import (
	"context"
	"errors"
	"fmt"
	"math"

	"trine/internal/core"
	"trine/internal/core/record"
)

const (
	uploadReadBytes = 4 << 20
	// objectBytesMin is the least to which a stream's segment size reduces its objects.
	objectBytesMin = 1 << 20
	// limitedObjectBytesMin is the least to which the local retention does so.
	limitedObjectBytesMin = 8 << 20
)

var errNoBatches = errors.New("the disk has no records at the offsets that are next to upload")

type uploadState struct {
	pendingSince core.Time // when the oldest record that is not uploaded was noticed; 0: there is none
	dueSince     core.Time // since when an upload has been due without one succeeding; 0: none is due
}

// objectBytes returns the size at which a stream's records are uploaded.
func (k *keeper) objectBytes(keep *core.Keep) int64 {
	bytes := k.opt.ObjectBytes
	if keep.SegmentBytes > 0 {
		bytes = min(bytes, max(keep.SegmentBytes, objectBytesMin))
	}
	if keep.Tier.LocalBytes > 0 { // the disks release whole objects
		bytes = min(bytes, max(keep.Tier.LocalBytes/4, limitedObjectBytesMin))
	}
	return bytes
}

// objectSpanMs returns the longest time that the records of one object may span. Retention deletes whole objects, so
// the rule for segments applies.
func objectSpanMs(keep *core.Keep) int64 {
	return (&core.Keep{MsMax: keep.MsMax, SegmentMs: keep.SegmentMs}).SegmentAgeMs()
}

// uploadDue updates a stream's uploadState, and reports whether it has enough records, or old enough ones.
func (k *keeper) uploadDue(st *stream) bool {
	u, now, keep := &st.upload, k.now(), &st.Stream.Keep
	if !k.settings(st).Upload || st.NextUpload() >= st.Committed {
		*u = uploadState{}
		return false
	}
	if u.pendingSince == 0 {
		u.pendingSince = now
	}
	waitedMs := int64((now - u.pendingSince) / core.Millisecond)
	if st.PendingBytes < k.objectBytes(keep) && waitedMs < min(k.opt.UploadInterval.Milliseconds(), objectSpanMs(keep)) {
		u.dueSince = 0
	} else if u.dueSince == 0 {
		u.dueSince = now
	}
	return u.dueSince != 0
}

// noteStall keeps the uploads marked as stalled until they have caught up, and the disks have had time to free space.
func (k *keeper) noteStall() {
	now := k.now()
	for _, st := range k.streams {
		if since := st.upload.dueSince; since != 0 && (k.bucket.err != nil || now < k.stalledUntil || now-since >= reportedDelay) {
			k.stalledUntil = now + core.Minute
		}
	}
}

func (k *keeper) planUpload(st *stream) task {
	due := k.uploadDue(st)
	if m := st.Manifest; m != nil && m.Discarded && k.settings(st).Upload {
		return func(done func(error)) { k.reopen(st, m, done) }
	}
	if !due || st.NextUpload() >= st.Stable {
		return nil
	}
	switch m := st.Manifest; {
	case !k.bucket.ready():
		k.bucket.needed = true
		return nil
	case m == nil:
		return func(done func(error)) {
			// If a stream loses its manifest, the new one gets another directory, and its sweeps spare the old objects.
			directory := fmt.Sprintf("%s/%d/%016x", k.bucket.cluster, st.id, k.runtime.Random())
			k.updateTask(st, core.ManifestUpdate{Op: core.ManifestOpen, Directory: directory})(done)
		}
	default:
		return func(done func(error)) { k.upload(st, done) }
	}
}

// reopen lets a stream upload again before its discarded objects have been deleted. The new manifest has the same
// directory, so its sweeps delete them like any other objects that it does not list.
func (k *keeper) reopen(st *stream, discarded *core.Manifest, done func(error)) {
	k.updateTask(st, core.ManifestUpdate{Op: core.ManifestOpen, Directory: discarded.Directory})(func(err error) {
		st.sweep = sweepState{directory: discarded.Directory, discardedEnd: discarded.End} // the update may succeed despite an error
		done(err)
	})
}

// upload writes the next object of a stream, and adds it to the manifest.
func (k *keeper) upload(st *stream, done func(error)) {
	keep, began := &st.Stream.Keep, k.now()
	at := st.locate(&core.TierObject{Base: st.NextUpload(), ID: k.runtime.Random(), Created: k.runtime.Now().Wall})
	d := &draft{next: at.object.Base, end: math.MaxInt64, bytesMax: k.objectBytes(keep),
		spanMs: max(objectSpanMs(keep), core.MinSegmentSpanMs)}
	k.write(at, d, nil, func(err error) {
		if err != nil {
			st.sweep.fullAt = 0 // the object may exist
			done(err)
			return
		}
		add := core.ManifestUpdate{Op: core.ManifestAdd, Directory: at.directory, Object: &at.object,
			LastIndex: d.last.Index, LastEpoch: d.last.Epoch}
		k.updateTask(st, add)(func(err error) {
			if err != nil {
				st.sweep.fullAt = 0
				done(err)
				return
			}
			if st.upload.dueSince = 0; !d.spanned {
				st.upload.pendingSince = began
			}
			st.throttle.uploaded(at.object.Bytes, k.now())
			k.limitWrites(st)
			done(nil)
		})
	})
}

// draft collects the batches of an object.
type draft struct {
	next, end core.Offset // it continues at next, and includes no batch from end on
	bytesMax  int64
	spanMs    int64

	epoch      core.Epoch // of the leader that has returned all batches
	batches    [][]byte
	aborted    []core.Span
	borrowed   []*core.Lent
	bytes      int64
	firstStamp core.Stamp
	spanned    bool // it has ended because of its time span

	last core.EntryID // of the last batch
}

// write reads a draft's batches, completes the object in at, and uploads it if check, which may be nil, accepts it.
func (k *keeper) write(at *location, d *draft, check func() error, done func(error)) {
	finish := func(err error) {
		k.opt.CountMemory(-int(d.bytes))
		done(err)
	}
	k.collect(at.stream, d, func(err error) {
		if err == nil && len(d.batches) == 0 {
			err = errNoBatches
		}
		if err != nil {
			finish(err)
			return
		}
		k.after(k.reserveRate(d.bytes), func() {
			k.background(func(ctx context.Context) error {
				parts := buildData(&at.object, d.batches, d.aborted, k.opt.BlockBytes)
				if check != nil {
					if err := check(); err != nil {
						return err
					}
				}
				err := k.put(ctx, at.key(), parts)
				if err == nil { // otherwise the HTTP client may still be reading the buffers
					for _, buffers := range d.borrowed {
						buffers.Free()
					}
				}
				return err
			}, finish)
		})
	})
}

func (s *Service) put(ctx context.Context, key string, parts [][]byte) error {
	err := s.opt.Store.Put(ctx, key, parts)
	s.counters.upload.add(int64(totalSize(parts)), err)
	return err
}

// reserveRate returns how long an upload must wait because of the rate limit.
func (k *keeper) reserveRate(bytes int64) core.Time {
	if k.opt.UploadRate == 0 {
		return 0
	}
	now := k.now()
	start := max(now, k.nextUpload)
	k.nextUpload = start + core.Time(float64(bytes)/float64(k.opt.UploadRate)*float64(core.Second))
	return start - now
}

// collect reads batches until the draft is complete. It stops at the first open transaction, so the outcome of every
// transaction in the object is known.
func (k *keeper) collect(id core.StreamID, d *draft, done func(error)) {
	size := int(min(uploadReadBytes, d.bytesMax-d.bytes))
	part := core.ReadPart{Stream: id, From: d.next, BytesMax: size, IfEpoch: d.epoch}
	read := core.Read{Parts: []core.ReadPart{part}, Stable: true, Here: true, Borrow: true, Identify: true}
	k.node.Read(read, func(answers []core.ReadAnswer) {
		k.after(0, func() {
			before := d.bytes
			more, err := d.add(&answers[0])
			k.opt.CountMemory(int(d.bytes - before))
			if more {
				k.collect(id, d, done)
				return
			}
			done(err)
		})
	})
}

// add takes the batches of an answer that belong to the object, and reports whether there may be more.
func (d *draft) add(a *core.ReadAnswer) (more bool, err error) {
	if a.Err != nil || len(a.Batches) == 0 {
		return false, a.Err
	}
	d.epoch, d.borrowed, d.aborted = a.Epoch, append(d.borrowed, a.Lent), append(d.aborted, a.Aborted...)
	for i, batch := range a.Batches {
		h, err := record.Parse(batch)
		if err != nil {
			return false, err
		}
		if len(d.batches) == 0 {
			d.firstStamp = h.Max
		}
		if d.spanned = int64(h.Max-d.firstStamp) > d.spanMs; d.spanned || h.Base >= d.end {
			return false, nil
		}
		d.batches, d.bytes, d.next = append(d.batches, batch), d.bytes+int64(len(batch)), h.Next()
		d.last = a.Entries[i]
	}
	return d.bytes < d.bytesMax && d.next < min(d.end, a.Stable), nil
}
