package queue

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

const yearMs = 365 * 24 * 3_600_000

func newDatedDriver(t *testing.T, ttlMs int64) *driver {
	d := newDriver(t, withDefaults(core.QueueSettings{}), 0)
	d.now.Wall = 50 * yearMs
	d.change(func(s *core.QueueSettings) { s.TTLMs = ttlMs })
	return d
}

func TestMessagesKeepTheirTTLWhenTheTimeSteps(t *testing.T) {
	// After a backward step, the age of a message is unknown, so its TTL begins again.
	for step, leftMs := range map[core.Stamp]int64{500 * yearMs: 3000, 2000: 3000, -yearMs: 5000} {
		for _, when := range []string{"led", "failover", "in flight"} {
			t.Run(fmt.Sprint(step, " ", when), func(t *testing.T) {
				d := newDatedDriver(t, 6000)
				batch := batchOf(0, d.now.Wall, core.Record{Expires: d.now.Wall + 5000}, core.Record{})
				if when == "in flight" {
					d.Coming(2)
				} else {
					d.apply(batch)
				}
				d.advance(2000)
				d.now = d.now.Stepped(step)
				switch when {
				case "failover":
					d.failOver(&Succession{})
				case "in flight":
					d.advance(0)
					d.apply(batch)
				}
				d.advance(0)
				for offset, ms := range []int64{leftMs, 1000} {
					d.advance(ms - 1)
					equal(t, "exists before its expiry", d.IsUnsettled(core.Offset(offset)), true)
					d.advance(1)
					equal(t, "exists at its expiry", d.IsUnsettled(core.Offset(offset)), false)
				}
			})
		}
	}
}

func TestDelaysFromAFastClockAreLimitedToTheirDuration(t *testing.T) {
	for _, stored := range []bool{false, true} {
		d := newDatedDriver(t, -1)
		d.change(func(s *core.QueueSettings) { s.TrackReturns, s.Retry.MinMs, s.Retry.Failed = true, 3000, true })
		d.publish(core.Record{}, core.Record{NotBefore: d.now.Wall + 5000})
		d.consume(1, 10)
		d.want(0, 1)
		d.answer(1, core.Return, "0")
		d.want(0, 0)
		if stored { // by an earlier release, which recorded no step
			d.now.Wall -= yearMs
			d.failOver(&Succession{})
			d.consume(2, 10)
		} else {
			d.now = d.now.Stepped(-yearMs)
		}
		d.want(0, 0)
		for _, ms := range []int64{3000, 2000} {
			d.want(ms-1, 0)
			d.want(1, 1)
		}
	}
}

func TestNothingExpiresWhileTheTimeIsUnknown(t *testing.T) {
	d := newDatedDriver(t, 1000)
	d.publish(core.Record{Expires: d.now.Wall + 500}, core.Record{})
	for _, doubt := range []core.ClockDoubt{core.ClockUnknown, core.ClockJumped} {
		d.now.Clock = &core.Clock{Doubt: doubt}
		d.advance(2000)
		for offset := range core.Offset(2) {
			equal(t, "exists while "+doubt.String(), d.IsUnsettled(offset), doubt == core.ClockUnknown)
		}
	}
}

func TestStartingLeaderWithAFastClockEndsNoDelay(t *testing.T) {
	d := newDatedDriver(t, -1)
	d.publish(core.Record{NotBefore: d.now.Wall + 5000}, core.Record{})
	right := d.now
	d.now.Wall, d.now.Clock = d.now.Wall+yearMs, &core.Clock{Doubt: core.ClockUnknown}
	d.failOver(&Succession{})
	d.consume(1, 10)
	d.want(0, 1)
	d.now = right.Stepped(0)
	d.want(4999, 0)
	d.want(1, 1)
}
