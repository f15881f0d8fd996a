package node

import "sync/atomic"

const (
	// inlineMessagesMax is how many messages for different loops a helper processes one after another.
	inlineMessagesMax = 4
	// busyHandoffs is the number of handoffs between two measurements from which a node counts as busy.
	busyHandoffs = 8
)

// pressure decides when helpers hand their work off to the goroutines of the loops, which run in parallel.
type pressure struct {
	handoffs atomic.Int32 // since the last measurement, up to busyHandoffs
	busy     atomic.Bool
}

// handOff reports whether a helper should wake the loops instead of running them. That is the case if
// several loops have work. On a busy node it is always the case for the readers of peers and the disk
// writers, because there are few of them, and each would limit the node's throughput.
func (p *pressure) handOff(data []*loop, client bool) bool {
	loops, messages := 0, 0
	for _, l := range data {
		if m := l.inbox.messages.Load(); m > 0 {
			loops, messages = loops+1, messages+int(m)
		}
	}
	if loops < 2 || messages <= inlineMessagesMax {
		return !client && p.busy.Load()
	}
	if p.handoffs.Load() < busyHandoffs {
		p.handoffs.Add(1)
	}
	return true
}

// measure decides whether the node is busy. The control loop calls it at least once per heartbeat.
func (p *pressure) measure() { p.busy.Store(p.handoffs.Swap(0) >= busyHandoffs) }
