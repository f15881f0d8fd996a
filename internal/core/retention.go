package core

// MinSegmentSpanMs is the shortest time span to which retention limits a segment. It keeps a
// very short retention time from producing very many files.
const MinSegmentSpanMs = 30_000

// SegmentAgeMs returns the age at which a segment is closed, or math.MaxInt64 if only its size
// closes it. Retention deletes whole segments, so a segment spans at most a quarter of the
// retention time.
func (k *Keep) SegmentAgeMs() int64 {
	age := int64(1<<63 - 1)
	if k.SegmentMs > 0 {
		age = k.SegmentMs
	}
	if k.MsMax > 0 {
		age = min(age, max(k.MsMax/4, MinSegmentSpanMs))
	}
	if k.Tier.Upload && k.Tier.LocalMs > 0 {
		age = min(age, max(k.Tier.LocalMs/4, MinSegmentSpanMs))
	}
	return age
}

// Retention returns Keep with the time of the stream's restore.
func (d *Definition) Retention() Keep {
	k := d.Keep
	k.RestoredAt = d.RestoredAt
	return k
}

// Cutoff returns the timestamp before which records have expired. It has no meaning unless MsMax is positive.
func (k *Keep) Cutoff(now Now) Stamp {
	cutoff := now.RetentionCutoff(k.MsMax)
	if k.RestoredAt != 0 && cutoff <= k.RestoredAt {
		return noCutoff
	}
	return cutoff
}

// LocalRules are storage rules that a front end sets for the replica on its own node. Unlike Keep
// they are neither replicated nor stored: each node derives them from the front end's metadata.
// A zero field means no limit.
type LocalRules struct {
	MaxCompactionLagMs int64 // records this old are compacted regardless of Keep.DirtyRatio
	FlushMs            int64 // an unsynced stream is flushed this long after a write
	FlushRecords       int64 // and before a write completes that leaves this many records unflushed
}
