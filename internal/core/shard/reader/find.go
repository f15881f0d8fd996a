package reader

import (
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/rpc"
)

var notFound = core.Found{Offset: -1, Stamp: -1}

// Find looks up an offset on the stream's leader.
func (d *Reader) Find(f *core.Find, done func(core.Found, error)) {
	call := &rpc.LeaderCall{Op: "find", Stream: f.Stream, Body: f, Here: f.Here, Epoch: f.IfEpoch, Done: rpc.Decode(done, notFound)}
	call.Local = func() bool {
		r := d.replicas.Get(f.Stream)
		if r == nil || !r.Leads || f.Here && f.IfEpoch > r.Epoch && (call.Until == 0 || r.Now() < call.Until) || !r.Log.Status().Caught ||
			f.Kind != core.FindStart && f.Kind != core.FindLocalStart && !d.Lease.Authoritative(r.Base()) {
			return false
		}
		d.findHere(r, f, done)
		return true
	}
	d.RPC.CallLeader(call)
}

func (d *Reader) findHere(r *Replica, f *core.Find, done func(core.Found, error)) {
	found := core.Found{Epoch: r.Epoch, Offset: -1, Stamp: -1}
	if f.IfEpoch != 0 && f.IfEpoch != r.Epoch {
		done(found, r.wrongEpoch("find", f.IfEpoch, r.Epoch))
		return
	}
	withRemote := func(found core.Found, err error) {
		found.Remote = r.remoteCandidates(f, found) // only now, because the disk may have released records meanwhile
		done(found, err)
	}
	switch st := r.Log.Status(); f.Kind {
	case core.FindStart:
		found.Offset, found.Gap = r.FirstOffset(), r.Memory.Gap()
	case core.FindLocalStart:
		found.Offset = r.LocalStart()
	case core.FindUploadedEnd:
		if m := r.Memory.Manifest(); m.HasObjects() {
			found.Offset = m.End
		}
	case core.FindEnd:
		found.Offset, found.Gap = r.Readable(), r.Memory.Gap()
	case core.FindStable:
		found.Offset, found.Gap = r.Stable(), r.Memory.Gap()
	case core.FindEpochEnd:
		end := r.Appended().EndUnderLeader(f.Epoch, r.Epoch, st.Last, st.LogEnd)
		found.Epoch, found.Offset = end.Epoch, end.Base
	case core.FindLastest:
		d.findLatest(r, r.Start, notFound, withRemote)
		return
	default:
		d.findStamp(r, f.Stamp, withRemote)
		return
	}
	done(found, nil)
}

// search loads entries for a search. It calls again instead of next if a retry would skip the damage that it has found.
func (d *Reader) search(r *Replica, l core.Load, again func(), next func([]core.Entry), done func(core.Found, error)) {
	l.Stream, l.Past = r.ID, r.SkipsDamage()
	d.load(l, func(entries []core.Entry, err error) {
		switch {
		case err == nil:
			next(entries)
		case d.repairer.ReadFailed(r.Base(), err) && !l.Past && r.SkipsDamage():
			again()
		default:
			done(core.Found{}, err)
		}
	})
}

// appliedTail returns the applied entries that are in memory.
func (r *Replica) appliedTail() []core.Entry {
	return r.Log.Tail().Slice(r.Log.Tail().First(), r.Applied, 1<<62)
}

// findStamp finds the first record at or after a timestamp: on the disk, and then in the tail.
func (d *Reader) findStamp(r *Replica, stamp core.Stamp, done func(core.Found, error)) {
	next := func(loaded []core.Entry) {
		for _, entries := range [][]core.Entry{loaded, r.appliedTail()} {
			for i := range entries {
				if found, ok := record.FirstAt(&entries[i], stamp, r.Start, r.Readable()); ok {
					done(found, nil)
					return
				}
			}
		}
		done(notFound, nil)
	}
	if r.Checkpointed() == 0 || r.Start >= r.TailStart() {
		next(nil)
		return
	}
	d.search(r, core.Load{ByStamp: true, Stamp: stamp, BytesMax: 1}, func() { d.findStamp(r, stamp, done) }, next, done)
}

// findLatest finds the first record with the highest timestamp, given the best one below an offset.
func (d *Reader) findLatest(r *Replica, from core.Offset, best core.Found, done func(core.Found, error)) {
	examine := func(entries []core.Entry) (next core.Offset) {
		next = r.TailStart()
		for i := range entries {
			e := &entries[i]
			if h, err := record.Parse(e.Data); e.Kind == core.EntryBatch && err == nil && h.Max > best.Stamp {
				if found, ok := record.FirstAt(e, h.Max, r.Start, r.Readable()); ok {
					best = found
				}
			}
			next = e.Next()
		}
		return next
	}
	if from >= r.TailStart() {
		examine(r.appliedTail())
		done(best, nil)
		return
	}
	d.search(r, core.Load{From: from, BytesMax: 4 << 20}, func() { d.findLatest(r, from, best, done) }, func(entries []core.Entry) {
		next := examine(entries)
		d.findLatest(r, max(next, from+1), best, done)
	}, done)
}

// isRemote reports whether an offset is read from tiered storage.
func (r *Replica) isRemote(o core.Offset) bool {
	m := r.Memory.Manifest()
	return m.HasObjects() && o >= m.Start && o < min(r.LocalStart(), m.End)
}

// onlyUploaded reports whether tiered storage has an offset, and no other replica could replace it.
func (r *Replica) onlyUploaded(o core.Offset) bool {
	m := r.Memory.Manifest()
	return m.HasObjects() && o >= m.Start && o < m.End && len(r.Def.Members) == 1
}

// lags reports whether the disk lacks an offset that the manifest may list only after further entries.
func (r *Replica) lags(o core.Offset) bool {
	m := r.Memory.Manifest()
	return o < r.Start && o >= 0 && !r.Ready && !r.isRemote(o) && (m.HasObjects() || r.Def.Keep.Tier.Upload) && (m == nil || o >= m.Start)
}

// referToObject answers a read with the object that has an offset, and with the next one for reading ahead.
func (r *Replica) referToObject(from core.Offset, a *core.ReadAnswer) {
	m := r.Memory.Manifest()
	objects := core.ObjectsFrom(m.Objects, from)
	if objects = objects[:min(len(objects), 2)]; !r.isRemote(objects[len(objects)-1].Base) {
		objects = objects[:1]
	}
	a.Remote = &core.Remote{Directory: m.Directory, Start: m.Start, Objects: objects}
	a.Err = r.Fail("read", core.Unavailable, "the records are in tiered storage")
}

// remoteCandidates returns the objects that may have a better result for a search by timestamp than the disk, or nil.
func (r *Replica) remoteCandidates(f *core.Find, onDisk core.Found) *core.Remote {
	m, least := r.Memory.Manifest(), f.Stamp
	if f.Kind == core.FindLastest {
		least = max(onDisk.Stamp, 0)
	}
	var objects []core.TierObject
	for i := 0; m.HasObjects() && i < len(m.Objects); i++ {
		if o := m.Objects[i]; o.MaxStamp >= least && r.isRemote(max(o.Base, m.Start)) {
			objects = append(objects, o)
		}
	}
	if objects == nil {
		return nil
	}
	return &core.Remote{Directory: m.Directory, Start: m.Start, Objects: objects}
}
