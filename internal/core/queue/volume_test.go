package queue

import (
	"math/rand/v2"
	"testing"

	"trine/internal/core"
)

// Large urgent messages pass many small ones, so an average size is far too high for those that stay.
func TestByteLimitNeverActsOnAnEstimate(t *testing.T) {
	const groups, small, large = exactSpansMax/50 + 1, 50, 100_000
	for _, legacy := range []bool{true, false} {
		d := newDriver(t, withDefaults(core.QueueSettings{Priorities: 1}), 0)
		restart := func(legacy bool) {
			q, err := Decode(d.checkpoint(legacy), d.set)
			equal(t, "error of Decode", err, nil)
			d.Queue = q
			d.Lead(d.now)
		}
		bytes := int64(0)
		for group := range core.Stamp(groups) {
			for i := range uint32(small) {
				d.addRow(1+group, row{size: 10 + i%2})
				bytes += int64(10 + i%2)
			}
			d.addRow(1+group, row{size: large, priority: 1})
		}
		restart(legacy)
		equal(t, "sizes are estimated", d.state.estimates != nil, legacy)
		d.change(func(s *core.QueueSettings) { s.BytesMax = bytes + groups*large })
		equal(t, "full at the limit", d.Full(1, 0), false)
		equal(t, "full above the limit", d.Full(1, 1), true)

		d.attach(1, core.Attach{Messages: groups, Bytes: 1 << 40, Settled: true})
		d.want(0, groups)
		d.addSized(2, 14)
		for _, later := range []bool{legacy, false, legacy} {
			d.change(func(s *core.QueueSettings) { s.BytesMax, s.DropHead = bytes+14, false })
			equal(t, "full without the large messages", d.Full(1, 0), false)
			equal(t, "full because of the new messages", d.Full(1, bytes+1), true)
			d.change(func(s *core.QueueSettings) { s.DropHead = true })
			d.advance(0)
			equal(t, "dropped messages", d.Gone(OverLength), 0)
			restart(later)
		}
		audit(t, d.Queue)
		d.attach(1, core.Attach{Messages: groups * small, Bytes: 1 << 40, Settled: true})
		d.want(0, groups*small)
		equal(t, "estimates are left", d.state.estimates != nil, false)
		equal(t, "bytes of the new messages", d.Inspect().Bytes, 14)
	}
}

func TestCertainSizeIsALowerBoundDuringRandomCalls(t *testing.T) {
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 0))
		d := newDriver(t, withDefaults(core.QueueSettings{}), 0)
		sizes, e := make([]int64, 20), new(estimates)
		for o := core.Offset(0); o < 20; o += 4 {
			sizes[int(o)+r.IntN(4)] = 1000
			e.list = append(e.list, sizedSpan{span{o, o + 3, d.now.Wall}, 1000})
		}
		d.addSized(20, 0)
		d.state.estimates = e
		d.failOver(nil)
		for range 80 {
			d.randomCall(r)
			d.advance(10)
			if d.lead == nil {
				continue
			}
			s, l, actual := &d.state, d.lead, int64(0)
			ready := l.unsorted.clone()
			for _, ln := range l.lanes {
				ready.addAll(&ln.ranges)
				for _, b := range ln.back.list[ln.back.head:] {
					ready.add(b.offset, b.offset)
				}
			}
			ready.eachOffset(0, 19, func(o core.Offset) { actual += sizes[o] })
			actual += s.table.bytesIn(&ready, 20, offsetMax)
			if got, recount := l.bytes.certain(), s.measure(ready); got > actual || got != recount.certain() {
				t.Fatalf("seed %d: %d of %d bytes are certain, and %d after a recount", seed, got, actual, recount.certain())
			}
		}
	}
}

func TestGuessedSizesOfFoundMessagesDoNotFillAQueue(t *testing.T) {
	d := &driver{Queue: Found(0, 10, nil, 600, 900), t: t}
	d.Set(withDefaults(core.QueueSettings{BytesMax: 100}))
	d.failOvers = 1 // begin with the current format of checkpoints
	for range 2 {
		d.failOver(nil)
		equal(t, "reported bytes", d.Inspect().Bytes, 600)
		equal(t, "full", d.Full(1, 100), false)
	}
}
