package counters

import "sync/atomic"

// SizeBounds are the bytes up to which the classes of messages go, in which their sizes are
// counted; the last class is above them all. They are RabbitMQ's.
var SizeBounds = [8]float64{100, 1e3, 1e4, 1e5, 1e6, 1e7, 5e7, 1e8}

// Sizes counts messages by their sizes.
type Sizes struct {
	Counts [len(SizeBounds) + 1]uint64
	Bytes  uint64
}

// One counts a message.
func (s *Sizes) One(bytes int) {
	s.Counts[class(bytes)]++
	s.Bytes += uint64(bytes)
}

func class(bytes int) int {
	c := 0
	for c < len(SizeBounds) && float64(bytes) > SizeBounds[c] {
		c++
	}
	return c
}

// sizes are what all clients of a protocol sent.
type sizes struct {
	counts [len(SizeBounds) + 1]atomic.Uint64
	bytes  atomic.Uint64
}

func (s *sizes) add(messages, bytes int) {
	s.counts[class(bytes/messages)].Add(uint64(messages))
	s.bytes.Add(uint64(bytes))
}

// AddSizes adds sizes that a front end has collected: see InUnsized.
func (m *Meter) AddSizes(s *Sizes) {
	if m == nil || s.Bytes == 0 && s.Counts[0] == 0 {
		return
	}
	for i, n := range s.Counts {
		if n > 0 {
			m.sizes.counts[i].Add(n)
		}
	}
	m.sizes.bytes.Add(s.Bytes)
}

// Sizes returns the sizes of the messages that clients have sent.
func (m *Meter) Sizes() (all Sizes) {
	m.update()
	for i := range all.Counts {
		all.Counts[i] = m.sizes.counts[i].Load()
	}
	all.Bytes = m.sizes.bytes.Load()
	return all
}
