package catchup

import "trine/internal/core"

// Log describes the entries that a replica has applied.
type Log struct {
	Last    core.Index
	Epoch   core.Epoch // of the entry at Last
	Next    core.Offset
	Since   core.Time // when the oldest of the entries began to arrive; 0: before this process started
	Corrupt bool
}

// Target describes the checkpoint below which a replica needs all entries.
type Target struct {
	Index   core.Index
	EpochAt func(core.Index) core.Epoch // in the leader's log, up to Index
	Keep    *core.Keep                  // the stream's retention rules

	Start    core.Offset    // the first offset on the leader's disk
	Manifest *core.Manifest // nil if the stream is not tiered
	MayOmit  bool           // the replica may omit the records that the manifest lists
}

// contains reports whether a log that ends with the given entry is a prefix of the leader's. Two logs that have an
// entry with the same index and epoch are equal up to that entry.
func (t Target) contains(index core.Index, epoch core.Epoch) bool {
	return index == 0 || index <= t.Index && t.EpochAt(index) == epoch
}

// outdated reports whether entries that arrived since a time can have keys whose tombstones the leader has removed.
// A replica that kept such entries would keep the deleted keys forever.
func (t Target) outdated(now, since core.Time) bool {
	const longestMs = 1 << 40 // about 35 years; the maximum of the setting would overflow a core.Time
	retention := core.Time(min(t.Keep.TombstoneMs, longestMs)) * core.Millisecond
	return t.Keep.Compact && (since == 0 || now-since > retention/2)
}

// Transfer is a replica's progress in fetching the entries below a checkpoint. It can be stopped, and started again
// with another source or a later checkpoint.
type Transfer struct {
	Stream core.StreamID
	Kept   core.Index // the replica keeps its own entries up to here
	Next   core.Index // the entries below are kept, or have been passed to the disk
	Since  core.Time  // see Log.Since

	Start core.Offset // the records below it were omitted, because they are in tiered storage

	last      core.Index // the last of those entries; a compacted log has gaps, so it can be less than Next-1
	lastEpoch core.Epoch
	reached   core.Offset // follows the last fetched entry
	begun     bool        // the first write has been issued
	large     bool
	writes    int // that are not complete

	run // zero while the transfer is stopped
}

// NewTransfer returns a transfer that replaces all entries of a replica.
func NewTransfer(now core.Time, stream core.StreamID) *Transfer {
	return &Transfer{Stream: stream, Next: 1, Since: now}
}

// Plan returns the transfer that brings a replica to a target. This is previous, which may be nil, if its entries are
// still valid. Otherwise it is a new transfer, which keeps the replica's own entries if possible. If it cannot, it omits
// the entries that are in tiered storage, if the target allows that.
func Plan(now core.Time, stream core.StreamID, previous *Transfer, log Log, target Target) *Transfer {
	if previous != nil && previous.resumable(now, log, target) {
		return previous
	}
	t := NewTransfer(now, stream)
	keeps := !log.Corrupt && log.Last > 0 && target.contains(log.Last, log.Epoch) && !target.outdated(now, log.Since)
	switch m := target.Manifest; {
	case m.HasObjects() && target.MayOmit && (!keeps || log.Next < target.Start):
		t.Next, t.Start, t.last, t.lastEpoch = m.LastIndex+1, m.End, m.LastIndex, target.EpochAt(m.LastIndex)
	case keeps:
		t.Kept, t.Next, t.Since, t.last, t.lastEpoch = log.Last, log.Last+1, log.Since, log.Last, log.Epoch
	}
	return t
}

func (t *Transfer) resumable(now core.Time, log Log, target Target) bool {
	if t.Kept > 0 && (log.Corrupt || t.last < log.Last) {
		return false
	}
	if m := target.Manifest; t.Start > target.Start && (!m.HasObjects() || t.Start > m.End) {
		return false // this leader's manifest does not list the records that were omitted
	}
	// A running transfer receives the tombstones in time. Restarting it could keep it from ever finishing.
	return target.contains(t.last, t.lastEpoch) && (t.Running() || !target.outdated(now, t.Since))
}

// Running reports whether the transfer has been started, and has not finished, failed or been stopped since.
func (t *Transfer) Running() bool { return t.source != nil }

// Reached returns the offset from which records remain to be fetched.
func (t *Transfer) Reached() core.Offset { return max(t.reached, t.Start) }

// Matches reports whether the entries that the transfer has passed to the disk belong to a log that ends at last.
func (t *Transfer) Matches(last core.Index, epochAt func(core.Index) core.Epoch) bool {
	return Target{Index: last, EpochAt: epochAt}.contains(t.last, t.lastEpoch)
}

// Large reports whether the transfer has needed more than one write.
func (t *Transfer) Large() bool { return t.large }

// Reaches reports whether the kept and the fetched entries together form the log below a checkpoint at index.
func (t *Transfer) Reaches(index core.Index) bool { return t.Kept <= index && t.Next > index }

const (
	repairTimeout      = 5 * core.Second
	repairDoublingsMax = 7
)

// Repair selects the replica from which a corrupt replica fetches its log. The zero value is ready to use.
type Repair struct {
	attempts  uint16
	doublings uint8
}

// Source returns the index of the replica to use, among a number of candidates in order of preference.
func (r *Repair) Source(candidates int) int { return int(r.attempts) % candidates }

// Failed records that the source was of no use, so that the next one is tried.
func (r *Repair) Failed() { r.attempts++ }

// TimedOut reports whether the source has been silent for too long. Each timeout doubles the next one, so that a
// repair also succeeds if all sources are slow.
func (r *Repair) TimedOut(silence core.Time) bool {
	if silence <= repairTimeout<<r.doublings {
		return false
	}
	r.doublings = min(r.doublings+1, repairDoublingsMax)
	return true
}
