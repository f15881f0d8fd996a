package journal

import (
	"bytes"

	"trine/internal/core"
)

// The cleaner and recovery never wait for memory, because writers depend on them. Instead, each use is limited to
// Options.MemoryBytes divided by its share.
const (
	keyTableShare = 16
	logFileShare  = 8 // recovery reads a whole file, and the index of the log's entries grows with the files
	tailsShare    = 4

	spillBytes = 8 << 20 // are moved to one file
)

// memoryShare returns a share of the process's memory, but no more than limit.
func (o *Options) memoryShare(share, limit int64) int64 {
	if o.MemoryBytes == 0 {
		return limit
	}
	return min(o.MemoryBytes/share, limit)
}

// countMemory reports bytes as used until release is called.
func (o *Options) countMemory(bytes int) (release func()) {
	if o.CountMemory == nil {
		return func() {}
	}
	o.CountMemory(bytes)
	return func() { o.CountMemory(-bytes) }
}

// tailSpiller limits the memory of recovered tails. They can exceed what the previous process had in memory, because the
// checkpoints of unsynced streams are stored late. That process may also have had a higher limit.
type tailSpiller struct {
	j            *Journal
	resident     int64
	pending      []tailEntry
	pendingBytes int64
	failed       bool
}

// tailEntry refers to an entry of a tail that may still grow.
type tailEntry struct {
	tail *[]core.Entry
	i    int
}

// add counts the last entry of a tail. This call or a later one may replace its data with equal bytes.
func (t *tailSpiller) add(tail *[]core.Entry) {
	opt := &t.j.opt
	if opt.Spill == nil || opt.MemoryBytes == 0 || t.failed {
		return
	}
	last := len(*tail) - 1
	switch e := &(*tail)[last]; {
	case t.resident+int64(e.Size()) <= opt.MemoryBytes/tailsShare:
		t.resident += int64(e.Size())
	case e.Kind == core.EntryBatch:
		t.resident = opt.MemoryBytes // a smaller entry would keep the buffer that it shares with this one
		t.pending, t.pendingBytes = append(t.pending, tailEntry{tail, last}), t.pendingBytes+int64(len(e.Data))
	default:
		e.Data = bytes.Clone(e.Data) // applied state may refer to it for long
	}
	if t.pendingBytes >= opt.memoryShare(logFileShare, spillBytes) {
		t.spill()
	}
}

// spill moves the pending entries to a file. If that fails they stay in memory, which may still suffice.
func (t *tailSpiller) spill() {
	data := make([][]byte, len(t.pending))
	for i, e := range t.pending {
		data[i] = (*e.tail)[e.i].Data
	}
	t.failed = t.j.room(t.pendingBytes) < t.j.opt.ReserveBytes/2 // only checkpoints release the files, and they need space
	if !t.failed {
		t.failed = t.j.opt.Spill(data) != nil
	}
	for i, e := range t.pending {
		(*e.tail)[e.i].Data = data[i]
	}
	t.pending, t.pendingBytes = nil, 0
}
