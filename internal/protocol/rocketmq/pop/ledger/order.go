package ledger

import (
	"slices"

	"trine/internal/core"
)

// Where order matters, a record that was settled before one that comes first comes again with that
// one: else it would be consumed first. So it stays held, its time being Behind, and counts as settled
// once all before it are. Who does not know Behind takes it for a time that has passed.
const Behind core.Stamp = 1

// SettleInOrder gives the entries that settle records of a queue of which nothing may be overtaken.
func (l *Ledger) SettleInOrder(k Key, hs []Held) (entries [][]byte) {
	var settled []Held
	waits := false // for one that is not settled
	for h := range l.live(k) {
		asked := slices.Contains(hs, h.Held)
		switch {
		case !asked && h.Until != Behind:
			waits = true
		case !waits:
			settled = append(settled, h.Held)
		case asked && h.Until != Behind:
			e := Extend{Key: k, Held: h.Held, Now: h.At, Until: Behind}
			entries = append(entries, e.Encode())
		}
	}
	if len(settled) > 0 || len(entries) == 0 {
		entries = append(entries, Settle(k, settled))
	}
	return entries
}

// Passed gives the first that are held and count as settled: nothing before them is not.
func (l *Ledger) Passed(k Key) (hs []Held) {
	for h := range l.live(k) {
		if h.Until != Behind {
			break
		}
		hs = append(hs, h.Held)
	}
	return hs
}

// live gives what is held, in order.
func (l *Ledger) live(k Key) func(yield func(Hold) bool) {
	return func(yield func(Hold) bool) {
		q := l.queues[k]
		if q == nil {
			return
		}
		for _, h := range q.held[q.first:] {
			if h.Until != gone && !yield(h) {
				return
			}
		}
	}
}
