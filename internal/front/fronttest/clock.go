package fronttest

import (
	"time"

	"trine/internal/core"
)

func (c cluster) Now() core.Now { return c.b.Now() }

// StepClock steps the cluster time in either direction, as when the cluster accepts a correction of its clocks.
func (b *Broker) StepClock(d time.Duration) {
	b.changeClock(func() {
		b.now = b.now.Stepped(core.Stamp(d.Milliseconds()))
		b.first.Wall += core.Stamp(d.Milliseconds())
	})
}

// SetClockDoubt sets the result of core.Now.Doubt.
func (b *Broker) SetClockDoubt(doubt core.ClockDoubt) {
	b.changeClock(func() {
		b.now = b.now.Stepped(0) // copies the snapshot
		b.now.Clock.Doubt = doubt
	})
}

func (b *Broker) changeClock(change func()) {
	b.Idle()
	b.post(func() {
		change()
		b.tick()
	})
	b.Idle()
}
