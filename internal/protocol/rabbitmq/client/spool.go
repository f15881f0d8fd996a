package client

import (
	"os"
	"sync/atomic"
)

const (
	// spoolBytesMax limits the spool files of one node.
	spoolBytesMax = 4 << 30

	// segmentBytes is the size at which a channel starts a new file, so that the space of the previous one can be freed.
	segmentBytes = 32 << 20
)

// Spool is temporary disk space for received messages that do not fit in memory. Their source still has them, so the
// files are never flushed, and have no name that could outlive the process. It is safe for concurrent use.
type Spool struct {
	Dir string
	// Room returns the free bytes in Dir, and the number below which the node raises a disk alarm.
	Room func() (free, reserve int64)

	used atomic.Int64
}

// segment is a file with messages of one channel. The mutex of the channel's connection guards its fields.
type segment struct {
	spool    *Spool
	file     *os.File // nil once it is closed
	size     int64
	messages int // that have not been read back
}

// allocate reserves size bytes at the end of last, which may be nil, or in a new segment. It returns nil if disk
// space is low. The spool stays clear of the disk alarm, which would block the destination that its messages wait for.
func (s *Spool) allocate(last *segment, size int64) (seg *segment, offset int64) {
	if free, reserve := s.Room(); free-size < 2*reserve || s.used.Load()+size > spoolBytesMax {
		return nil, 0
	}
	if seg = last; seg == nil || seg.file == nil || seg.size >= segmentBytes {
		file, err := os.CreateTemp(s.Dir, "spool.*.tmp")
		if err != nil {
			return nil, 0
		}
		_ = os.Remove(file.Name()) // a leftover is ignored like any other temporary file
		seg = &segment{spool: s, file: file}
	}
	s.used.Add(size)
	seg.size += size
	seg.messages++
	return seg, seg.size - size
}

// release frees the segment after its last message.
func (seg *segment) release() {
	if seg.messages--; seg.messages == 0 {
		seg.spool.used.Add(-seg.size)
		go seg.file.Close() // freeing the blocks can take a while
		seg.file = nil
	}
}
