package sim

import "trine/internal/core"

// device is a disk that carries out one flush after another, each in the time that a first
// byte and all its bytes take.
type device struct {
	first   core.Time
	rate    int // bytes a second
	free    core.Time
	flushes int
}

func (d *device) flush(now core.Time, ws []core.Write) core.Time {
	d.flushes++
	d.free = max(d.free, now) + d.first + core.Time(entryBytes(ws))*core.Second/core.Time(d.rate)
	return d.free - now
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
