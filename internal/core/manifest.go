package core

import "trine/internal/core/wire"

// TierObject describes an immutable object in the bucket. A data object consists of record batches and a footer. An
// index object has only a footer, which lists data objects.
type TierObject struct {
	Base, Next Offset // it covers these offsets, except Next; compaction may have left gaps
	ID         uint64 // random; makes its name unique
	Created    Stamp  // when its upload began
	MaxStamp   Stamp  // the highest timestamp of its records, or -1
	Bytes      int64  // of its batches, or of those in the objects that it lists
	Listed     int    // the number of objects that it lists; 0 for a data object

	FooterBytes    int64
	FooterChecksum uint32
}

// Fields encodes or decodes o.
func (o *TierObject) Fields(c *wire.Coder) {
	wire.Int(c, 1, &o.Base)
	wire.Int(c, 2, &o.Next)
	wire.Name(c, 3, &o.ID)
	wire.Int(c, 4, &o.Created)
	wire.Int(c, 5, &o.MaxStamp)
	wire.Int(c, 6, &o.Bytes)
	wire.Int(c, 7, &o.Listed)
	wire.Int(c, 8, &o.FooterBytes)
	wire.Uint(c, 9, &o.FooterChecksum)
}

// ObjectsFrom returns the end of a sorted list, beginning with the first object that has offsets at or above from.
func ObjectsFrom(objects []TierObject, from Offset) []TierObject {
	low := 0
	for high := len(objects); low < high; {
		if middle := (low + high) / 2; objects[middle].Next > from {
			high = middle
		} else {
			low = middle + 1
		}
	}
	return objects[low:]
}

// Manifest lists a stream's objects. It is part of the stream's replicated state, and is immutable: a change produces
// a new one. A nil Manifest has no objects.
//
//	Start         Local               End           committed
//	  ├─────────────┴── in the bucket ──┤
//	                ├────────── on disk ────────────────┤
//
// A replica that was rebuilt can have less on its disk, but has everything from End on.
type Manifest struct {
	Directory         string // of the objects, relative to the bucket's prefix
	Start, Local, End Offset
	LastIndex         Index        // of the last uploaded batch
	Objects           []TierObject // contiguous; index objects come first
	Discarded         bool         // it accepts no more objects, and is closed once its directory is empty
}

// Fields encodes or decodes m in a checkpoint.
func (m *Manifest) Fields(c *wire.Coder) {
	c.Text(1, &m.Directory)
	wire.Int(c, 2, &m.Start)
	wire.Int(c, 3, &m.Local)
	wire.Int(c, 4, &m.End)
	wire.Int(c, 5, &m.LastIndex)
	wire.List(c, 6, &m.Objects, (*TierObject).Fields)
	c.Flag(7, &m.Discarded)
}

// HasObjects reports whether any of the stream's records are in the bucket.
func (m *Manifest) HasObjects() bool { return m != nil && len(m.Objects) > 0 }

// DataObjects returns the objects that no index object lists yet.
func (m *Manifest) DataObjects() []TierObject {
	first := len(m.Objects)
	for first > 0 && m.Objects[first-1].Listed == 0 {
		first--
	}
	return m.Objects[first:]
}

// BytesBelow estimates the size of the uploaded records below an offset. It is exact unless Start or that offset is
// inside an object.
func (m *Manifest) BytesBelow(limit Offset) (bytes int64) {
	if m == nil {
		return 0
	}
	for i := range m.Objects {
		o := &m.Objects[i]
		if n := min(o.Next, limit) - max(o.Base, m.Start); n > 0 {
			bytes += int64(float64(o.Bytes) * (float64(n) / float64(o.Next-o.Base)))
		}
	}
	return bytes
}

// Trimmed returns the manifest after the records below start were deleted.
func (m *Manifest) Trimmed(start Offset) *Manifest {
	if m == nil || start <= m.Start {
		return m
	}
	next := *m
	next.Start, next.Local, next.End = start, max(m.Local, start), max(m.End, start)
	next.Objects = ObjectsFrom(m.Objects, start)
	return &next
}

// ManifestOp selects the effect of a ManifestUpdate. The values are stored.
type ManifestOp uint8

// The operations on a manifest.
const (
	ManifestOpen    ManifestOp = 1 + iota // create it
	ManifestAdd                           // append a data object, which continues the last one
	ManifestIndex                         // replace the oldest data objects by an index object
	ManifestRelease                       // let the disks delete the records below Local
	ManifestDiscard                       // give up all objects
	ManifestClose                         // remove it, after ManifestDiscard
)

// ManifestUpdate is the data of an EntryTier.
type ManifestUpdate struct {
	Op        ManifestOp
	Directory string      // must be the manifest's
	Object    *TierObject // with ManifestAdd and ManifestIndex
	Local     Offset      // with ManifestRelease

	// With ManifestAdd, these identify the entry of the object's last batch.
	LastIndex Index
	LastEpoch Epoch
}

// Fields encodes or decodes u.
func (u *ManifestUpdate) Fields(c *wire.Coder) {
	wire.Uint(c, 1, &u.Op)
	c.Text(2, &u.Directory)
	wire.Value(c, 3, &u.Object, (*TierObject).Fields)
	wire.Int(c, 4, &u.Local)
	wire.Int(c, 5, &u.LastIndex)
	wire.Int(c, 6, &u.LastEpoch)
}

// Updated returns the manifest after an update. If the update does not fit, it returns m and false.
func (m *Manifest) Updated(u *ManifestUpdate) (*Manifest, bool) {
	switch {
	case m == nil && u.Op == ManifestOpen && u.Directory != "":
		return &Manifest{Directory: u.Directory}, true
	case m == nil || u.Directory != m.Directory:
		return m, false
	case m.Discarded && u.Op == ManifestClose:
		return nil, true
	case m.Discarded:
		return m, false
	}
	next := *m
	switch o, n := u.Object, len(m.Objects); {
	case u.Op == ManifestAdd && m.continuedBy(o):
		if !m.HasObjects() {
			next.Start, next.Local = o.Base, o.Base
		}
		next.Objects, next.End, next.LastIndex = append(m.Objects[:n:n], *o), o.Next, u.LastIndex
	case u.Op == ManifestIndex && m.indexedBy(o):
		first := n - len(m.DataObjects())
		next.Objects = append(append(m.Objects[:first:first], *o), m.Objects[first+o.Listed:]...)
	case u.Op == ManifestRelease && u.Local > m.Local && u.Local <= m.End:
		next.Local = u.Local
	case u.Op == ManifestDiscard:
		next.Objects, next.Discarded = nil, true
	default:
		return m, false
	}
	return &next, true
}

// ReopenedBy reports whether an update opens a discarded manifest again in the same directory. The leader then appends
// a ManifestClose before it.
func (m *Manifest) ReopenedBy(u *ManifestUpdate) bool {
	return m != nil && m.Discarded && u.Op == ManifestOpen && u.Directory == m.Directory
}

func (m *Manifest) continuedBy(o *TierObject) bool {
	return o != nil && o.Listed == 0 && o.Next > o.Base && (o.Base == m.End || o.Base > m.End && !m.HasObjects())
}

func (m *Manifest) indexedBy(o *TierObject) bool {
	data := m.DataObjects()
	return o != nil && o.Listed > 0 && o.Listed <= len(data) && data[0].Base == o.Base && data[o.Listed-1].Next == o.Next
}
