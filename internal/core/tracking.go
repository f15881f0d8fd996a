package core

import "trine/internal/core/wire"

// The limits of Tracking.
const (
	TrackedNameMax = 255 // bytes

	// TrackedMax limits a stream's table of producers. When the table exceeds it, the eighth of the names that has been
	// unchanged the longest is dropped, except for those that the same update contains. Before SafeDefaultsVersion, the
	// same applies to stored offsets.
	TrackedMax = 4096

	// StoredOffsetsBytesMax limits a stream's stored offsets, as counted by StoredOffsetBytes. A stream at this limit
	// refuses new names with TooLarge, and still updates the others.
	StoredOffsetsBytesMax = 4 << 20

	storedOffsetOverhead = 32
)

// StoredOffsetBytes returns what a name counts toward StoredOffsetsBytesMax.
func StoredOffsetBytes(name string) int { return len(name) + storedOffsetOverhead }

// Tracking is the state that a stream keeps for its named clients. It is replicated with the stream's records, uses no
// offsets, outlasts retention, and is deleted with the stream. Results are sorted by name.
type Tracking struct {
	Producers []Tracked // the highest ID that each named producer has stored
	Offsets   []Tracked // the offset that each named consumer has stored last
}

// Empty reports whether t contains no names.
func (t *Tracking) Empty() bool { return len(t.Producers) == 0 && len(t.Offsets) == 0 }

// Fields encodes or decodes t. Log entries, messages between nodes, links and backups share this format.
func (t *Tracking) Fields(c *wire.Coder) {
	wire.List(c, 2, &t.Producers, (*Tracked).fields)
	wire.List(c, 3, &t.Offsets, (*Tracked).fields)
}

func (t *Tracked) fields(c *wire.Coder) {
	c.Text(1, &t.Name)
	wire.Uint(c, 2, &t.Value)
}

// Tracked is the value of one name.
type Tracked struct {
	Name  string
	Value uint64
}

// TrackRequest updates and then reads the Tracking of a stream without a queue. The response arrives when the update
// and everything that it reports are committed. Repeating a request has no further effect.
type TrackRequest struct {
	Stream StreamID

	// Update replaces stored offsets, and raises the IDs of producers. Producers normally change with their records
	// (see NamedBatch); only restores and links set them here, after they have copied those records.
	Update Tracking
	// RoleRevision is set by a link, as in Copied. If it is 0, an update requires RoleOwn.
	RoleRevision Revision

	Name string // return the values of this name
	All  bool   // return the values of all names

	// Flush makes the leader flush its log first, under any policy. Such a request has no other effect, and is also
	// valid for a queue.
	Flush bool

	// Acknowledges is set if the caller acknowledges messages because a returned ID covers them. Like an append, the
	// request then waits for Policy.MinZones, and fails with Refused while the stream has too few zones.
	Acknowledges bool
}

// Validate returns an error if r exceeds the limits.
func (r *TrackRequest) Validate() *Error {
	for _, table := range [...]struct {
		names []Tracked
		limit int
	}{{r.Update.Producers, TrackedMax}, {r.Update.Offsets, StoredOffsetsBytesMax / storedOffsetOverhead}} {
		if len(table.names) > table.limit {
			return Fail("update tracking", Invalid, "too many names: %d (maximum %d)", len(table.names), table.limit)
		}
		for i := range table.names {
			if err := CheckTrackedName("update tracking", table.names[i].Name); err != nil {
				return err
			}
		}
	}
	return nil
}

// CheckTrackedName returns an error if a stream cannot track name.
func CheckTrackedName(op, name string) *Error {
	if name == "" || len(name) > TrackedNameMax {
		return Fail(op, Invalid, "the name has %d bytes (must be 1 to %d)", len(name), TrackedNameMax)
	}
	return nil
}

// HighestID is the highest ID that a named producer has stored. The zero value means that it has stored none.
type HighestID struct {
	ID  uint64
	Set bool
}

// Covers reports whether id is a duplicate.
func (h HighestID) Covers(id uint64) bool { return h.Set && id <= h.ID }

// NamedBatch makes an Append of Records a compare-and-set on the highest ID of a named producer. The records are
// stored in one batch, which also sets the ID to Last. If the ID is not After, the append fails with Conflict.
type NamedBatch struct {
	Producer string
	After    HighestID
	Last     uint64
}

// Validate returns an error if n is malformed.
func (n *NamedBatch) Validate() *Error {
	if n.After.Covers(n.Last) {
		return Fail("append", Invalid, "ID %d of producer %q is not above %d", n.Last, n.Producer, n.After.ID)
	}
	return CheckTrackedName("append", n.Producer)
}

// LeaderUnavailable reports whether err means that no leader has responded, so that an idempotent request may be
// repeated.
func LeaderUnavailable(err error) bool {
	k := KindOf(err)
	return k == NotLeader || k == NoLeader || k == Unavailable || k == Unknown
}

func (*TrackRequest) body() {}
func (*Tracking) body()     {}
