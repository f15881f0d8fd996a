package sim

import (
	"trine/internal/core"
	"trine/internal/journal"
)

// directWrite names a call of the synced path in which entries bypass the write-ahead log.
const directWrite = "direct write"

// writeEach calls Journal.WriteEach. If the world has lowered the journal's limits, it counts the direct writes.
func (n *Node) writeEach(ws []core.Write) ([]journal.Refusal, error) {
	if n.w.largeBytes == 0 {
		return n.j.WriteEach(ws)
	}
	before := n.j.Stats().SegmentBytes
	rejected, err := n.j.WriteEach(ws)
	if n.j.Stats().SegmentBytes > before {
		n.w.fired(directWrite)
	}
	return rejected, err
}
