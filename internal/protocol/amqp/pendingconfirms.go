package amqp

import "trine/internal/protocol/amqp/wire"

// Confirms are the messages whose publisher waits, by sequence number from 1.
//
//	base            last
//	 │ 0 2 0 1 ...   │     how many queues have yet to answer; done: 0
//	 └ the oldest that is not done
type Confirms struct {
	base uint64 // the sequence of the first element
	last uint64 // given out last
	open []pending
	head int

	taken, lost []uint64 // answered, and not told yet
}

type pending struct {
	left   int32
	failed bool
	done   bool
}

// Next gives the next message's sequence.
func (cs *Confirms) Next() uint64 {
	if cs.head == len(cs.open) {
		cs.open, cs.head, cs.base = cs.open[:0], 0, cs.last+1
	} else if cs.head > 1024 && cs.head > len(cs.open)/2 {
		n := copy(cs.open, cs.open[cs.head:])
		cs.open, cs.head = cs.open[:n], 0
	}
	cs.last++
	cs.open = append(cs.open, pending{})
	return cs.last
}

func (cs *Confirms) at(seq uint64) *pending { return &cs.open[cs.head+int(seq-cs.base)] }

// Others reports whether the publisher of a message waits for earlier ones too: it does not wait
// for each alone.
func (cs *Confirms) Others(seq uint64) bool { return seq > cs.base }

// Routed says how many queues have to answer for a message; failed: another one cannot.
func (cs *Confirms) Routed(seq uint64, queues int, failed bool) {
	p := cs.at(seq)
	p.left, p.failed = int32(queues), failed
}

// Answer counts one queue's answer. Tell says what came of it.
func (cs *Confirms) Answer(seq uint64, ok bool) {
	p := cs.at(seq)
	p.left--
	p.failed = p.failed || !ok
	if p.left == 0 {
		cs.finish(seq)
	}
}

// Unasked says whether nobody is asked, or no longer, for the message that was published
// just now: then it is answered too.
func (cs *Confirms) Unasked(seq uint64) bool {
	p := cs.at(seq)
	if p.left == 0 && !p.done {
		cs.finish(seq)
	}
	return p.done
}

func (cs *Confirms) finish(seq uint64) {
	p := cs.at(seq)
	if p.done = true; p.failed {
		cs.lost = append(cs.lost, seq)
	} else {
		cs.taken = append(cs.taken, seq)
	}
}

// Tell appends the answers that have come: the oldest together, others each by itself,
// failures always so. It counts those that were taken.
func (cs *Confirms) Tell(b []byte, channel uint16) (_ []byte, taken int) {
	for _, seq := range cs.lost {
		b = wire.AppendConfirm(b, channel, seq, false, true)
	}
	before := cs.base
	for cs.head < len(cs.open) && cs.open[cs.head].done {
		cs.head++
		cs.base++
	}
	last := uint64(0)
	for _, seq := range cs.taken {
		if seq < cs.base {
			last = max(last, seq)
		}
	}
	if last > 0 {
		b = wire.AppendConfirm(b, channel, last, last > before, false)
	}
	for _, seq := range cs.taken {
		if seq >= cs.base {
			b = wire.AppendConfirm(b, channel, seq, false, false)
		}
	}
	taken = len(cs.taken)
	cs.taken, cs.lost = cs.taken[:0], cs.lost[:0]
	return b, taken
}

// Waiting counts the messages whose publisher waits.
func (cs *Confirms) Waiting() (n int) {
	for _, p := range cs.open[cs.head:] {
		if !p.done {
			n++
		}
	}
	return n
}
