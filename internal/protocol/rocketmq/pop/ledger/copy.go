package ledger

import "trine/internal/core"

// Export returns the state of a queue in a form that is valid in any cluster, or nil if the queue is unknown.
func (l *Ledger) Export(k Key) []byte {
	q := l.queues[k]
	if q == nil {
		return nil
	}
	var holds []Hold
	for _, h := range q.held[q.first:] {
		if h.Until != gone {
			holds = append(holds, h)
		}
	}
	return appendQueue(nil, Key{}, &queue{next: q.next, attempt: q.attempt}, holds)
}

// Import returns the entry that gives a queue a state from Export, without the offsets from end on. It returns nil
// for an invalid state.
func Import(k Key, state []byte, end core.Offset) []byte {
	_, q := readQueue(newInput(state))
	if q == nil {
		return nil
	}
	for len(q.held) > 0 && q.held[len(q.held)-1].Offset >= end {
		q.held = q.held[:len(q.held)-1]
	}
	q.next = min(q.next, end)
	return appendQueue(begin(kindImport), k, q, q.held)
}

// readQueue decodes the result of appendQueue. The queue is nil if that fails.
func readQueue(in *input) (Key, *queue) {
	p := partial{queue: map[Key]*queue{}}
	if p.read(in, true); in.Failed() {
		return Key{}, nil
	}
	return p.order[0], p.queue[p.order[0]]
}
