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
		r.Checkpoint != nil && freed > shrinkFactor*int64(len(r.Checkpoint.Machine))
}
