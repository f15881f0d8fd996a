package ledger

import "trine/internal/core"

// RestartFuture returns the entries that restart, at now, the holds of a queue that were taken in the future. Such
// records could not be taken again until then. Their receipts become invalid, so they are delivered once more.
func (l *Ledger) RestartFuture(k Key, now core.Stamp) (entries [][]byte) {
	for h := range l.live(k) {
		if h.At <= now+2*core.ClockTolerance { // two nodes can deviate in opposite directions
			continue
		}
		e := Extend{Key: k, Held: h.Held, Now: now, Until: h.Until}
		if h.Until >= h.At { // otherwise it is Behind, or was extended after the time was corrected
			e.Until = now + h.Until - h.At
		}
		entries = append(entries, e.Encode())
	}
	return entries
}
