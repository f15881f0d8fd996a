package socket

import (
	"sync/atomic"

	"trine/internal/core"
)

// rateSeconds is the length of the periods for which rates are reported, as in RabbitMQ.
const rateSeconds = 5

// Traffic counts the bytes of a connection.
type Traffic struct {
	Received, Sent        uint64
	ReceiveRate, SendRate float64 // per second, in the last complete period
}

// rates are updated by the connection's own reads and writes, so that no sampler has to visit idle connections.
type rates struct {
	period                 core.Stamp // the number of the current one
	received, sent         uint64     // before it
	lastReceived, lastSent uint64     // in the previous one
}

// advanceRates begins a new period if one is due. Call it with the lock held, before counting bytes.
func (c *socket) advanceRates(now core.Stamp) {
	switch r, period := &c.rates, now/(rateSeconds*1000); period {
	case r.period:
	case r.period + 1:
		*r = rates{period, c.received, c.sent, c.received - r.received, c.sent - r.sent}
	default:
		*r = rates{period: period, received: c.received, sent: c.sent}
	}
}

// Traffic implements Metered.
func (c *socket) Traffic() Traffic {
	c.advanceRates(c.Now().Wall)
	return Traffic{c.received, c.sent, float64(c.rates.lastReceived) / rateSeconds, float64(c.rates.lastSent) / rateSeconds}
}

// totalReceived and totalSent count the bytes of all connections of the process.
var totalReceived, totalSent atomic.Uint64

// TotalTraffic returns the bytes of all connections, including those that have ended.
func TotalTraffic() core.ClientTraffic {
	return core.ClientTraffic{Received: totalReceived.Load(), Sent: totalSent.Load()}
}

func (c *socket) countReceived(n int) {
	c.received += uint64(n)
	totalReceived.Add(uint64(n))
}

func (c *socket) countSent(n int) {
	c.sent += uint64(n)
	totalSent.Add(uint64(n))
}
