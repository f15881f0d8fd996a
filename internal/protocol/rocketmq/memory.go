package rocketmq

import (
	"trine/internal/core"
	"trine/internal/front/interop/convert"
	"trine/internal/util/memory"
)

// readToForward reads messages that the broker will store elsewhere or pass on, and calls done with a reservation for
// them and their copies. If memory is short, it discards the result and repeats the read later, so that waiting for a
// slow destination takes no memory from consumers.
func (f *Front) readToForward(read core.Read, done func(*core.ReadAnswer, memory.Reservation)) {
	f.core.Log().Read(read, func(results []core.ReadAnswer) {
		cost := convert.Cost(0, results...)
		reserved, ok := f.o.Account.TryReserve(memory.Forwarding, cost)
		if ok {
			done(&results[0], reserved)
			return
		}
		f.o.Account.Wait(memory.Forwarding, cost, cost, func(reserved memory.Reservation) {
			read.BytesMin, read.Wait = 0, 0
			f.core.Log().Read(read, func(results []core.ReadAnswer) {
				reserved.Resize(convert.Cost(0, results...))
				done(&results[0], reserved)
			})
		})
	})
}

// takeReservation takes over the reservation of a message from Front.fetch, for as long as it is being stored.
func (m *content) takeReservation() (taken memory.Reservation) {
	if m.reserved != nil {
		taken, *m.reserved = *m.reserved, taken
		taken.Resize(min(taken.Bytes(), 3*(len(m.body)+len(m.props))))
	}
	return taken
}

// own keeps a reservation until it is passed to release, or the connection closes. The caller holds the lock.
func (c *Conn) own(reserved memory.Reservation) *memory.Reservation {
	if c.owned == nil {
		c.owned = map[*memory.Reservation]struct{}{}
	}
	c.owned[&reserved] = struct{}{}
	return &reserved
}

func (c *Conn) release(reserved *memory.Reservation) {
	reserved.Release()
	delete(c.owned, reserved)
}

// releaseAll releases the reservations of a closed connection.
func (c *Conn) releaseAll() {
	for reserved := range c.owned {
		c.release(reserved)
	}
	for _, p := range c.pulls {
		p.reserved.Release()
	}
	for _, q := range c.stalled {
		q.reserved.Release()
	}
}
