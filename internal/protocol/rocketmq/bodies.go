package rocketmq

import (
	"sync"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/util/memory"
)

// bodies is memory for encoding messages: connections share a few.
type bodies struct {
	coder record.Coder
	out   []byte
	props []byte
}

// bodiesKeepMax bounds what an unused one keeps.
const bodiesKeepMax = 1 << 20

var bodyPool = sync.Pool{New: func() any { return new(bodies) }}

// withBodies calls do with buffers that it must not keep.
func withBodies(do func(b *bodies)) {
	b := bodyPool.Get().(*bodies)
	do(b)
	if cap(b.out) > bodiesKeepMax {
		b.out = nil
	}
	b.coder.Shrink()
	bodyPool.Put(b)
}

// fetch reads one message and calls done on the node's loop. Its memory is reserved until done returns,
// unless done calls takeReservation.
func (f *Front) fetch(s *core.Stream, offset core.Offset, done func(m *content, stamp core.Stamp,
	err error)) {
	r := core.Read{Parts: []core.ReadPart{{Stream: s.ID, From: offset, BytesMax: 1}}, BytesMax: 1,
		Copy: f.orphaned(s)}
	f.readToForward(r, func(a *core.ReadAnswer, reserved memory.Reservation) {
		defer reserved.Release()
		if a.Err != nil {
			done(nil, 0, a.Err)
			return
		}
		for _, batch := range a.Batches {
			rec, err := record.One(batch, offset)
			if err != nil {
				continue
			}
			h, err := record.Parse(batch)
			if err != nil {
				continue
			}
			m := &content{}
			m.read(&h, &rec, nil)
			m.reserved = &reserved
			done(m, rec.Stamp, nil)
			return
		}
		done(nil, 0, &core.Error{Op: "read message", Kind: core.NotExist})
	})
}
