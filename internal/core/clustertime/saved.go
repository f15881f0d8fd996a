package clustertime

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// saveInterval limits how far Saved.Time is behind after a power failure.
const saveInterval = 5 * core.Minute

// Saved is the state that a node stores for its next process.
type Saved struct {
	Time     core.Stamp // the cluster time when it was saved
	Doubted  bool       // that time may have come from one slow clock
	Boot     string     // the machine's boot ID if the time was established, and otherwise ""
	BootTime core.Stamp // the cluster time at which the machine booted
	Downtime core.Interval
	Skipped  []core.Interval
	Peak     core.Stamp // the latest confirmed time from which the clocks have jumped back, or 0
}

// Save returns the state if it should be stored now, and otherwise nil.
func (k *Keeper) Save() *Saved {
	s := Saved{Time: k.now(), Doubted: !k.established && k.clock.Doubt == core.ClockDisputed,
		BootTime: baseOf(k.base, k.cfg.Origin), Downtime: k.downtime, Skipped: k.skipped, Peak: k.peak}
	if k.established {
		s.Boot = k.cfg.Boot
	}
	old := &k.saved
	current := k.savedAt != 0 && k.machine.Mono-k.savedAt < saveInterval && s.Doubted == old.Doubted && s.Boot == old.Boot &&
		distance(s.BootTime, old.BootTime) < delayMax/2 && s.Downtime == old.Downtime && slices.Equal(s.Skipped, old.Skipped)
	if current || !k.known {
		return nil
	}
	k.saved, k.savedAt = s, k.machine.Mono
	return new(k.saved)
}

func (s *Saved) fields(c *wire.Coder) {
	wire.Int(c, 1, &s.Time)
	c.Flag(2, &s.Doubted)
	c.Text(3, &s.Boot)
	wire.Int(c, 4, &s.BootTime)
	wire.Int(c, 5, &s.Downtime.From)
	wire.Int(c, 6, &s.Downtime.To)
	wire.List(c, 7, &s.Skipped, func(i *core.Interval, c *wire.Coder) {
		wire.Int(c, 1, &i.From)
		wire.Int(c, 2, &i.To)
	})
	wire.Int(c, 8, &s.Peak)
}

// Encode returns the stored form of the state.
func (s *Saved) Encode() []byte { return wire.Append(nil, s.fields) }

// Decode parses the result of Encode.
func Decode(b []byte) (Saved, error) {
	var s Saved
	err := wire.Decode(b, s.fields)
	if err != nil {
		return Saved{}, err
	}
	return s, nil
}
