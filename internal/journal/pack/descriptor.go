package pack

import (
	"trine/internal/core"
	"trine/internal/core/varint"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
)

// EncodeDescriptor encodes a stream's entry in a directory, with the given locations instead of its current ones.
func EncodeDescriptor(e *varint.Encoder, s *index.Stream, cpAt format.Location, parts, catchUp []format.Part) {
	e.Uint(uint64(s.ID))
	e.Bool(s.Removed)
	e.Uint(s.StoredPath())
	e.Int(int64(s.State.Epoch))
	e.Uint(uint64(s.State.Vote))
	e.Int(int64(s.State.Commit))
	e.Int(int64(s.Start))
	e.Int(int64(s.Compacted))
	e.Bytes([]byte(s.Corruption))
	e.Bool(s.Retention != nil)
	if s.Retention != nil {
		e.Keep(s.Retention)
	}
	e.Bool(s.Reclaim != nil)
	if s.Reclaim != nil {
		e.Reclaim(s.Reclaim)
	}
	e.Bool(s.HasCheckpoint)
	if s.HasCheckpoint {
		e.Int(int64(s.Checkpoint.Index))
		e.Int(int64(s.Checkpoint.Epoch))
		e.Uint(uint64(s.Checkpoint.Gen))
		e.Int(int64(s.Checkpoint.Next))
		e.Int(int64(s.Checkpoint.Start))
		e.Uint(uint64(cpAt.Kind))
		e.Uint(cpAt.File)
		e.Int(cpAt.Pos)
	}
	format.EncodeParts(e, parts)
	format.EncodeParts(e, catchUp)
}

// DecodeDescriptor decodes a stream's entry in a directory. The caller checks d for errors.
func DecodeDescriptor(d *varint.Decoder) *index.Stream {
	s := &index.Stream{ID: core.StreamID(d.Uint()), Stored: true, Removed: d.Bool()}
	s.SetStoredPath(d.Uint())
	s.State = core.HardState{Epoch: core.Epoch(d.Int()), Vote: core.DiskID(d.Uint()), Commit: core.Index(d.Int())}
	s.Start, s.Compacted, s.Corruption = core.Offset(d.Int()), core.Index(d.Int()), string(d.Bytes())
	if d.Bool() {
		k := d.Keep()
		s.Retention = &k
	}
	if d.Bool() {
		s.Reclaim = d.Reclaim()
	}
	s.HasCheckpoint = d.Bool()
	if s.HasCheckpoint {
		s.Checkpoint = index.CheckpointInfo{Index: core.Index(d.Int()), Epoch: core.Epoch(d.Int()),
			Gen: core.Generation(d.Uint()), Next: core.Offset(d.Int()), Start: core.Offset(d.Int())}
		s.CheckpointAt = format.Location{Kind: format.FileKind(d.Uint()), File: d.Uint(), Pos: d.Int()}
	}
	s.Parts = format.DecodeParts(d)
	s.CatchUp = format.DecodeParts(d)
	if n := len(s.Parts); n > 0 {
		s.Last = s.Parts[n-1].Last
	}
	s.Last = max(s.Last, s.Checkpoint.Index)
	return s
}

// SalvageDirectory returns the directory at the start of b, if it is complete and matches what remains of its second copy.
// Otherwise it returns nil.
func SalvageDirectory(b []byte) []byte {
	d := varint.Decode(b)
	for n := d.Count(1); n > 0 && !d.Failed(); n-- {
		DecodeDescriptor(d)
	}
	if d.Failed() || d.Len() == len(b)-2 { // an empty directory proves nothing
		return nil
	}
	dir, rest := b[:len(b)-d.Len()], b[len(b)-d.Len():]
	if n := min(len(dir), len(rest)); string(dir[:n]) != string(rest[:n]) {
		return nil
	}
	return dir
}
