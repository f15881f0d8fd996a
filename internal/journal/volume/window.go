package volume

import "time"

const (
	// PieceBytesMin is the smallest piece. Cloud volumes count a write of up to this size as one operation.
	PieceBytesMin = 256 << 10
	pieceBytesMax = 4 << 20

	windowMin = 2 * PieceBytesMin
	windowMax = 16 * pieceBytesMax

	// queueDelay is how long the pieces in flight may delay another write, beyond a quarter of the disk's own latency.
	queueDelay = 2 * time.Millisecond

	// quickPiece is how long a piece may take on a disk that keeps up, unless it has the smallest size.
	quickPiece = 3 * time.Millisecond

	// A round has at least this duration and this number of pieces.
	roundTime   = 20 * time.Millisecond
	roundPieces = 4

	// baseLifetime is how long a measurement of the disk's own latency is used.
	baseLifetime = 2 * time.Second

	// slowPeriodLifetime is how long the window of a slow period is remembered.
	slowPeriodLifetime = 10 * time.Second
)

// window finds the number of bytes in flight that keeps the disk busy without building a queue. After each round, it
// compares the round's shortest latency with that of an idle disk. The shortest one is not distorted by a busy CPU.
type window struct {
	bytes  int64
	rate   float64       // bytes per second while the window is full; 0 until it is measured
	base   time.Duration // the shortest latency since baseAt, or 0
	baseAt time.Time     // when the disk was last left to run empty, so that a piece met no queue
	fullAt time.Time     // since when pieces have been waiting for the window, or zero
	slow   slowPeriod

	round
}

// slowPeriod is the latest period in which the disk's own latency had risen. If that happens repeatedly, each period may be
// too short for the window to grow from its minimum, so the next one continues with the window that this one has reached.
type slowPeriod struct {
	latency time.Duration // the shortest of its first round
	bytes   int64         // the window in its latest round
	seenAt  time.Time     // the end of that round
	ongoing bool
}

// round collects the pieces that have completed since the window was last adjusted.
type round struct {
	began     time.Time
	pieces    int
	completed int64
	shortest  time.Duration
	contended bool // a large flush has competed with the pieces
}

// pieceBytes returns the size of the pieces for a window. Fast disks get large pieces, which cost less CPU time.
func pieceBytes(window int64) int64 {
	return min(max(window/4/PieceBytesMin, 1)*PieceBytesMin, pieceBytesMax)
}

// baseExpired reports whether the disk's own latency must be measured again, once no piece is in flight.
func (w *window) baseExpired(now time.Time) bool { return now.Sub(w.baseAt) >= baseLifetime }

// record takes a completed piece. full reports whether other pieces are waiting: only then does the window limit the rate.
func (w *window) record(p piece, began, now time.Time, full bool) {
	took := max(now.Sub(began), 1)
	if w.base == 0 || took < w.base {
		w.base = took
	}
	if !full {
		w.round, w.fullAt = round{}, time.Time{}
		w.adjustPieces(p, took)
		return
	}
	if w.fullAt.IsZero() {
		w.fullAt = now
	}
	if w.began.IsZero() || began.Before(w.fullAt) { // the first pieces of a backlog have met no full window
		w.began = now
		return
	}
	if w.pieces == 0 || took < w.shortest {
		w.shortest = took
	}
	w.pieces++
	w.completed += p.n
	if elapsed := now.Sub(w.began); w.pieces >= roundPieces && elapsed >= roundTime {
		w.adjust(float64(w.completed)/elapsed.Seconds(), now)
		w.round = round{began: now}
	}
}

// adjust ends a round in which the disk has completed rate bytes per second.
func (w *window) adjust(rate float64, now time.Time) {
	if w.rate == 0 {
		w.rate = rate
	}
	w.rate += (rate - w.rate) / 8
	target := w.base + w.base/4 + queueDelay
	// The smallest window has two pieces, and each can delay the other only by the disk's own latency.
	if w.bytes < windowMin+PieceBytesMin && w.shortest > w.base+target && !w.contended {
		w.beginSlowPeriod(now)
		return
	}
	w.slow.ongoing = w.slow.ongoing && w.base > w.slow.latency*3/4
	if w.slow.ongoing {
		w.slow.bytes, w.slow.seenAt = w.bytes, now
	}
	w.scale(min(max(float64(target)/float64(w.shortest), 0.5), 1.25))
}

// beginSlowPeriod ends a round whose latency cannot be due to the window, so that the disk's own is measured again.
func (w *window) beginSlowPeriod(now time.Time) {
	if now.Sub(w.slow.seenAt) < slowPeriodLifetime {
		w.bytes = w.slow.bytes
		w.scale(min(float64(w.shortest)/float64(w.slow.latency), 1))
	}
	w.baseAt = time.Time{}
	w.slow = slowPeriod{latency: w.shortest, bytes: w.bytes, seenAt: now, ongoing: true}
}

// adjustPieces takes a piece that has completed while the disk keeps up. It lets the pieces grow for as long as one
// takes no more than quickPiece, and shrinks them if one takes twice as long. A burst does not let them grow: unlike a
// steady writer, it fills the whole window at once, and other writes would wait behind that.
func (w *window) adjustPieces(p piece, took time.Duration) {
	size := pieceBytes(w.bytes)
	if took > 2*quickPiece {
		w.scale(0.9)
	} else if took <= quickPiece && p.n > size/2 && size < pieceBytesMax && !p.file.burst {
		w.scale(1.25)
	}
}

func (w *window) scale(factor float64) {
	w.bytes = min(max(int64(float64(w.bytes)*factor), windowMin), windowMax)
}
