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
	bytes := 0
	for i := range ws {
		for k := range ws[i].Entries {
			bytes += ws[i].Entries[k].Size()
		}
	}
	d.flushes++
	d.free = max(d.free, now) + d.first + core.Time(bytes)*core.Second/core.Time(d.rate)
	return d.free - now
}
