package core

import "trine/internal/core/wire"

// Tiering holds a stream's settings for tiered storage. With the zero value, nothing is uploaded, and records that
// were uploaded earlier stay readable until Keep.MsMax or Keep.BytesMax expires them.
type Tiering struct {
	// Upload copies committed records to the bucket. It cannot be combined with Keep.Compact, or set for a queue.
	Upload bool
	// Discard deletes the stream's objects, and with them all records that are no longer on disk. It has no effect
	// together with Upload.
	Discard bool
	// LocalMs and LocalBytes limit how much of the uploaded records the disks keep while Upload is set. Zero means no
	// limit.
	LocalMs, LocalBytes int64
}

// Fields encodes or decodes t, in the cluster metadata, on links between clusters and in backups.
func (t *Tiering) Fields(c *wire.Coder) {
	c.Flag(1, &t.Upload)
	c.Flag(2, &t.Discard)
	wire.Int(c, 3, &t.LocalMs)
	wire.Int(c, 4, &t.LocalBytes)
}

// Field encodes or decodes t as the nested field n, which is omitted if t is zero.
func (t *Tiering) Field(c *wire.Coder, n wire.Number) {
	var p *Tiering
	if *t != (Tiering{}) {
		p = t
	}
	if wire.Value(c, n, &p, (*Tiering).Fields); c.Reading() && p != nil {
		*t = *p
	}
}

// CheckTiering returns an error if changes contain invalid tiering settings.
func CheckTiering(changes []Change) *Error {
	const op = "configure tiered storage"
	for i := range changes {
		var keep *Keep
		var queue *QueueSettings
		if ch := &changes[i]; ch.Define != nil {
			keep, queue = &ch.Define.Keep, ch.Define.Queue
		} else if ch.Alter != nil {
			keep, queue = ch.Alter.Keep, ch.Alter.Queue
		}
		switch {
		case keep == nil || keep.Tier == Tiering{}:
		case keep.Tier.Upload && keep.Compact:
			return Fail(op, Invalid, "compaction cannot be combined with it, because uploaded records are never rewritten")
		case keep.Tier.Upload && queue != nil:
			return Fail(op, Invalid, "queues cannot use it, because they delete messages individually")
		}
	}
	return nil
}

// TierRequest changes or reads the manifest of a stream that this node leads. The response follows the commit of the
// whole log, and no other node can have been the leader when the request arrived.
type TierRequest struct {
	Stream StreamID
	Update *ManifestUpdate // nil: no change
	Trim   Offset          // if not 0, the records below it are deleted from both tiers
}

// TierPoll requests the TierFigures of all streams that this node leads.
type TierPoll struct {
	Also    func(*Stream) bool // selects further streams; may be nil
	Stalled bool               // this node's uploads are failing, or are catching up after a failure
}

// WriteLimit slows the producers of a stream that this node leads, by delaying the acknowledgments of their appends. It
// applies until it is replaced, or the leadership ends.
type WriteLimit struct {
	Stream   StreamID
	Burst    int64 // the further bytes that are acknowledged without a delay; negative if too many were appended already
	Rate     int64 // bytes per second after those
	DelayMax Time  // of one acknowledgment; 0 removes the limit
}

// TierFigures describes a stream that has a manifest or Tiering.Upload.
type TierFigures struct {
	Stream   *Stream   // immutable
	Manifest *Manifest // nil: none yet

	LocalStart Offset // the first offset that is read from the leader's disk
	Stable     Offset // uploads stop here
	Committed  Offset

	// PendingBytes estimates the size of the records that are not uploaded, and PendingBytesMin is a lower bound.
	PendingBytes, PendingBytesMin int64
}

// NextUpload returns the first offset that is not uploaded.
func (f *TierFigures) NextUpload() Offset {
	switch m := f.Manifest; {
	case m == nil:
		return f.LocalStart
	case m.HasObjects():
		return m.End
	default:
		return max(m.End, f.LocalStart)
	}
}

// Remote lists the objects that a Read or a Find needs, in the order of their offsets.
type Remote struct {
	Directory string
	Start     Offset // the stream's first offset, which may be inside the first object
	Objects   []TierObject
}

// Fields encodes or decodes r between nodes.
func (r *Remote) Fields(c *wire.Coder) {
	c.Text(1, &r.Directory)
	wire.Int(c, 2, &r.Start)
	wire.List(c, 3, &r.Objects, (*TierObject).Fields)
}
