package sim

import "trine/internal/core"

// device is a disk that carries out one flush after another, each in the time that a first
// byte and all its bytes take.
type device struct {
	first   core.Time
	rate    int // bytes a second
	free    core.Time
	flushes int
	scale   int // in a scale model, each byte is reported as so many
}

func (d *device) flush(now core.Time, ws []core.Write) core.Time {
	d.flushes++
	d.free = max(d.free, now) + d.first + core.Time(entryBytes(ws))*core.Second/core.Time(d.rate)
	return d.free - now
}

// scaledWriteBytes is the size of the writes into which a scale model divides a flush.
const scaledWriteBytes = 8 << 10

// recordScaledWork records the bytes of the flush that a scale model has just begun, as they are written. A real flush
// that takes as long is far larger, and consists of many writes.
func (n *Node) recordScaledWork(ws []core.Write) {
	d, run := n.device, n.run
	for left := entryBytes(ws); d.scale > 1 && left > 0; {
		bytes := min(left, scaledWriteBytes)
		left -= bytes
		n.w.After(d.free-n.w.now-core.Time(left)*core.Second/core.Time(d.rate), func() {
			if n.run == run {
				n.monitor.completed.Written += int64(bytes * (d.scale - 1)) // recordWork adds the rest
			}
		})
	}
}

// entryBytes returns the total size of the entries in writes.
func entryBytes(ws []core.Write) (bytes int) {
	for i := range ws {
		for k := range ws[i].Entries {
			bytes += ws[i].Entries[k].Size()
		}
	}
	return bytes
}
