package catchup

import (
	"slices"

	"trine/internal/core"
)

const (
	pieceMin      = 8 << 10
	pieceMax      = 256 << 10
	windowMin     = pieceMin
	windowInitial = 64 << 10

	// The queuing delay that a window may cause on a short link, with and without writes from clients.
	targetBusy = 500 * core.Microsecond
	targetIdle = 5 * core.Millisecond

	// On a long link, the target leaves room for this many pieces of the smallest size, at the window's own rate.
	targetPieces = 2

	// The base delay is measured again after probeEvery, or after probeRounds round trips if that is longer.
	probeEvery   = 3 * core.Second
	probeRounds  = 40
	probeSamples = 4

	filterSamples = 6
	periodMin     = 20 * core.Millisecond

	// The first pieces leave together, so the spacing of their acknowledgments shows the bandwidth. A busy receiver
	// can shorten that spacing, and so can a retransmission, so an estimate is limited to estimateMax bytes per second,
	// and the resulting window to estimatedWindowMax bytes.
	estimateSamples    = 6
	estimateMax        = 16_000_000
	estimatedWindowMax = 1 << 20
)

// window is a delay-based congestion window, like those of TCP Vegas and LEDBAT. The lowest round-trip time is the
// base delay of the link, and anything above it is time spent in queues. The window grows while this queuing delay
// is below a target, and shrinks while it is above. It thus settles slightly above the product of the round-trip
// time and the bandwidth that other traffic leaves free.
type window struct {
	size   int
	base   core.Time                // 0 before the first sample
	recent [filterSamples]core.Time // a queue delays all of these samples, whereas jitter delays only some
	count  int                      // of samples
	jitter core.Time                // moving average of how much a sample exceeds the lowest recent one
	calm   int                      // bytes acknowledged since the last sign of a queue
	sendAt core.Time                // when the next piece is due

	// The lowest samples of the previous and the current period, each of which lasts at least a round trip. A process
	// that waits for a CPU delays many consecutive samples, but only a queue delays those of a whole period.
	periods  [2]core.Time
	periodAt core.Time // when the current period ends
	swing    core.Time // moving average of the difference between two periods

	firstAckAt core.Time
	estimated  int // bytes acknowledged since then, while the estimate is being made

	// A probe halves the window to empty the queue, and then measures the base delay. Without probes, the window
	// would never recover from a lasting increase of the delay.
	probeAt    core.Time // when the current or the next probe begins
	probeMin   core.Time
	probeMinAt core.Time
	probeCount int // samples since then
}

func newWindow() window { return window{size: windowInitial, calm: windowInitial} }

// target returns the acceptable queuing delay. live reports whether clients are writing. The window's own queue is
// steady, so an erratic delay has other causes. Live traffic has to tolerate those anyway, and shrinking the window
// would not remove them.
func (w *window) target(live bool) core.Time {
	least := targetIdle
	if live {
		least = targetBusy
	}
	// On a long, slow link, the transmission of a single piece can take longer than the target. The window would
	// mistake that for a queue, and shrink until the link is idle between the bursts of live traffic.
	var pieces core.Time
	if w.base > periodMin {
		pieces = w.base * targetPieces * pieceMin / core.Time(w.size)
	}
	return max(least, w.base/4, w.jitter+w.swing+pieces)
}

// transmissionTime estimates how long a large append occupies a long link, and returns 0 for other pieces and links.
// The base delay may have been measured with small pieces, so this part of the append's delay is no sign of a queue.
func (w *window) transmissionTime(bytes int) core.Time {
	if w.base <= periodMin || bytes <= 2*w.pieceSize() {
		return 0
	}
	return w.base * core.Time(bytes) / core.Time(w.size)
}

func (w *window) probing(now core.Time) bool { return w.count > 0 && now >= w.probeAt }

// pieceSize returns how much to send in one message. A live message can have to wait for a whole piece.
func (w *window) pieceSize() int { return min(max(w.size/16, pieceMin), pieceMax) }

// allows reports whether another piece may follow those in flight. An append can be larger than the whole window.
// One more piece may follow it, so that the link is not idle while its acknowledgment travels.
func (w *window) allows(now core.Time, pieces, bytes int) bool {
	if w.probing(now) {
		return bytes < w.size/2
	}
	return bytes < w.size || pieces == 1 && bytes > 2*w.pieceSize()
}

// sent schedules the next piece, so that a window is spread over a round trip instead of being sent in a burst.
func (w *window) sent(now core.Time, bytes int) {
	pause := min(w.base*core.Time(bytes)/core.Time(w.size), w.base/2)
	w.sendAt = max(w.sendAt, now-max(core.Millisecond, w.base/8)) + pause
}

// sample describes an acknowledged piece.
type sample struct {
	sentAt  core.Time
	rtt     core.Time
	bytes   int
	limited bool // only the window kept the sender from sending more
}

// update adjusts the window, to at most sizeMax, after an acknowledgment.
func (w *window) update(now core.Time, s sample, live bool, sizeMax int) {
	rtt := max(s.rtt, 1)
	lowest := w.record(now, rtt)
	if w.probing(now) {
		w.probe(now, s.sentAt, rtt)
		return
	}
	target := w.target(live)
	queued := w.queued(lowest, target)
	if queued > target {
		queued = max(queued-w.transmissionTime(s.bytes), target)
	}
	if w.calm += s.bytes; queued > target/4 {
		w.calm = 0
	}
	if queued > target && w.size > windowMin { // a probe would mistake this queue for the link's delay
		w.probeAt = max(w.probeAt, now+2*rtt)
	}
	// The changes of one round trip add up to the factor (base + target) / (base + queued), if that is below 1. On a
	// short link they are smaller, because a window that changes faster than its measurements would oscillate.
	change := int(core.Time(s.bytes) * (target - queued) / max(w.base+max(target, queued), periodMin/2))
	if w.calm >= w.size { // a whole window has met no queue, so the link has much more capacity
		change = max(change, s.bytes/3)
	}
	if !s.limited {
		change = min(change, 0)
	}
	if w.count > 1 && w.count <= estimateSamples {
		w.estimated += s.bytes
	}
	if w.count == estimateSamples { // on a long link, this saves several round trips of growth
		perSecond := min(core.Time(w.estimated)*core.Second/max(now-w.firstAckAt, 1), estimateMax)
		change = max(change, min(int(perSecond*w.base/core.Second/2), estimatedWindowMax)-w.size)
	}
	w.size = max(min(w.size+change, sizeMax), windowMin)
}

// record adds a sample to the measurements, and returns the lowest recent one.
func (w *window) record(now, rtt core.Time) core.Time {
	if w.count == 0 {
		w.base, w.firstAckAt, w.periods = rtt, now, [2]core.Time{rtt, rtt}
		w.scheduleProbe(now)
	}
	if now >= w.periodAt {
		w.swing += (max(w.periods[0], w.periods[1]) - min(w.periods[0], w.periods[1]) - w.swing) / 8
		w.periods, w.periodAt = [2]core.Time{w.periods[1], rtt}, now+max(w.base, periodMin)
	}
	w.base, w.periods[1] = min(w.base, rtt), min(w.periods[1], rtt)
	w.recent[w.count%filterSamples] = rtt
	w.count++
	lowest := slices.Min(w.recent[:min(w.count, filterSamples)])
	w.jitter += (rtt - lowest - w.jitter) / 16
	return lowest
}

// queued returns the queuing delay to act on. The window stops growing as soon as the delay approaches the target, but
// shrinks only for a standing queue. On a busy link, the queue follows the window slowly, so its trend counts too.
func (w *window) queued(lowest, target core.Time) core.Time {
	trend := 2 * (lowest - w.periods[0])
	if standing := min(lowest, w.periods[0], w.periods[1]) - w.base + min(trend, 0); standing > target {
		return standing
	}
	return min(max(lowest-w.base, 0)+max(trend, 0), target)
}

// probe ends a probe when a sample confirms the base delay, or when the delay has stopped falling.
func (w *window) probe(now, sentAt, rtt core.Time) {
	if sentAt < w.probeAt {
		return
	}
	if w.probeCount == 0 || rtt < w.probeMin-w.probeMin/32 {
		w.probeMin, w.probeCount, w.probeMinAt = rtt, 0, now
	}
	if w.probeCount++; rtt > w.base+w.base/16 {
		if w.probeCount < probeSamples || now < w.probeMinAt+2*w.probeMin {
			return
		}
		w.base = w.probeMin
	}
	w.probeCount, w.calm = 0, 0
	w.scheduleProbe(now)
}

func (w *window) scheduleProbe(now core.Time) { w.probeAt = now + max(probeEvery, probeRounds*w.base) }
