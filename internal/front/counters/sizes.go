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

// AddSizes counts messages that a front end gathered, and forgets them there. Only AMQP's does so; for
// the other protocols In counts those of a batch as if all had the same size.
func (t *Tally) AddSizes(p Protocol, s *Sizes) {
	if t == nil || s.Bytes == 0 && s.Counts[0] == 0 {
		return
	}
	for i, n := range s.Counts {
		if n > 0 {
			t.sizes[p].counts[i].Add(n)
		}
	}
	t.sizes[p].bytes.Add(s.Bytes)
	*s = Sizes{}
}

// Sizes gives the sizes of the messages that clients of a protocol sent.
func (t *Tally) Sizes(p Protocol) (all Sizes) {
	t.settle()
	for i := range all.Counts {
		all.Counts[i] = t.sizes[p].counts[i].Load()
	}
	all.Bytes = t.sizes[p].bytes.Load()
	return all
}
