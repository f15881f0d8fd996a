package storage

import "trine/internal/core"

// The disk learns only from a checkpoint which messages have left a queue. Acknowledgments and purges are small entries,
// so the size of the tail does not show how much space a checkpoint would free.
const (
	shrinkInterval = core.Second
	shrinkBytesMin = 256 << 10
	shrinkFactor   = 16 // a checkpoint must free this multiple of its own size
)

// backlogBytes estimates the disk space of a queue's messages. It returns 0 for other streams.
func (r *Replica) backlogBytes() int64 {
	if r.Queue == nil {
		return 0
	}
	messages, bytes := r.Queue.Live()
	return bytes + messages*core.EntryOverhead
}

// backlogShrank reports whether enough messages have left since the last checkpoint to justify another one.
func (r *Replica) backlogShrank() bool {
	freed := r.storedBacklog - r.backlogBytes()
	return freed > shrinkBytesMin && r.Now()-r.checkpointAt >= shrinkInterval &&
		r.Checkpoint != nil && freed > shrinkFactor*int64(r.checkpointBytes())
}

// An idle or old tail causes a checkpoint only if that is cheap, or if enough has changed to justify its size.
const (
	cheapBytes         = 32 << 10
	cheapMetadataBytes = 1 << 20
	amplificationMax   = 8 // further bytes of a checkpoint for each byte that was appended or freed
)

// worthWriting reports whether the changes since the last checkpoint justify another one.
func (r *Replica) worthWriting() bool {
	allowed := cheapBytes + amplificationMax*(int64(r.appliedBytes)+max(0, r.storedBacklog-r.backlogBytes()))
	if r.Def == nil {
		allowed += cheapMetadataBytes
	}
	return int64(r.checkpointBytes()) <= allowed || r.StateBytes() < r.storedState/2 ||
		r.Queue == nil && r.writer.Peers.LowOnSpace // it may release a whole segment
}
