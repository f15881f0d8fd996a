package kafka

import (
	"trine/internal/core/record"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/recordbatch"
	"trine/internal/util/memory"
)

// begin validates the batches once there is memory to decompress them, and appends the valid ones. unsure is the error
// that kept this node from updating its metadata.
func (p *producing) begin(unsure error) {
	c, cost := p.r.c, p.validationCost()
	account := socket.Account(c.w)
	reserved, ok := account.TryReserve(memory.Conversion, cost)
	if ok {
		p.validate(reserved, unsure)
		return
	}
	c.held = true // the producer's later batches must not overtake these
	c.w.Hold(true)
	account.Wait(memory.Conversion, cost, cost, func(reserved memory.Reservation) {
		c.w.Lock()
		defer c.w.Unlock()
		if c.closed {
			reserved.Release()
			return
		}
		c.held = false
		c.w.Hold(c.muted != 0)
		p.validate(reserved, unsure)
		c.w.Wake()
	})
}

// validationCost returns the memory that it takes to validate the remaining batches, one at a time.
func (p *producing) validationCost() int {
	largest, kept := 0, 0
	if p.underestimated {
		largest = record.UnpackedMax
	}
	for i := p.validated; i < len(p.parts); i++ {
		if part := &p.parts[i]; part.p != nil && !part.denied {
			working, output := recordbatch.ValidationCost(part.batch, &part.topic.settings)
			largest, kept = max(largest, working), kept+output
		}
	}
	return largest + kept
}

// validate continues begin, and releases the reservation.
func (p *producing) validate(reserved memory.Reservation, unsure error) {
	defer reserved.Release()
	if p.forward(unsure) {
		return
	}
	coder, now := coders.Get().(*record.Coder), p.r.c.w.Now()
	p.unpackedMax, p.underestimated = min(max(reserved.Bytes(), 1), record.UnpackedMax), false
	for ; p.validated < len(p.parts); p.validated++ {
		part := &p.parts[p.validated]
		if !part.decided {
			part.code, part.why = p.judge(part, coder, now, unsure)
		}
		if p.underestimated {
			break
		}
		if part.code != errcode.None {
			part.batch = nil // it may have been decompressed
		}
	}
	p.unpackedMax = 0
	putCoder(coder)
	reserved.Release()
	if p.underestimated {
		p.begin(unsure)
		return
	}
	p.submit()
}

// putCoder returns a coder to the pool.
func putCoder(coder *record.Coder) {
	coder.Shrink()
	coders.Put(coder)
}
