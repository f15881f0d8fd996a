package recycle

import (
	"trine/internal/core"
	"trine/internal/journal/wal"
)

// Copying moves each stream to a file of its own, which is fastest to read, and costs nothing while the volume has spare throughput.
// The recycler is overloaded once log files become due faster than it copies them. It then keeps them however small their
// extents are, and tries to copy again later.
const (
	OverloadFiles = 3 // due files from which the recycler is overloaded

	// An overload lasts for a number of log files. That doubles each time, because every attempt to copy ends all spans.
	overloadLengthMin = 32
	overloadLengthMax = 4096

	fillMsMin      = 1000   // the cleaner copies one file in this time at most
	overloadIdleMs = 15_000 // an overload ends if no file becomes due for so long
)

// overload tracks whether the volume lacks the throughput for copies.
type overload struct {
	active bool
	length uint64     // of the current or previous overload, in files
	until  uint64     // the generation at which it can end
	seenAt core.Stamp // when a file was last due

	passAt  core.Stamp // the time of the cleaner's current pass
	passGen uint64     // the generation of the log at its start
	rapid   bool       // since the previous pass, files have filled faster than they can be copied
}

// beginPass takes the time of a pass of the cleaner, and the current generation of the log.
func (o *overload) beginPass(now core.Stamp, gen uint64) {
	if now == o.passAt {
		return
	}
	filled := int64(gen - o.passGen)
	o.rapid = o.passGen != 0 && filled > 1 && int64(now-o.passAt) < filled*fillMsMin
	o.passAt, o.passGen = now, gen
}

// update takes the oldest due file and the number of due files, and reports whether the recycler is overloaded. Writes of
// at least saturatedBytes prolong an overload, because the writes of a saturated volume become large.
func (o *overload) update(oldest *wal.File, due int, saturatedBytes int64, now core.Stamp) bool {
	if now-o.seenAt > overloadIdleMs {
		o.active, o.length = false, 0
	}
	o.seenAt = now
	switch behind := due >= OverloadFiles || o.rapid; {
	case behind && !o.active:
		o.active, o.length = true, min(max(2*o.length, overloadLengthMin), overloadLengthMax)
		o.until = oldest.Gen + o.length
	case !behind && oldest.Gen >= o.until && oldest.End < int64(oldest.Writes)*saturatedBytes:
		o.active = false
	}
	return o.active
}
