package health

import "trine/internal/core"

const (
	// A disk can count as busy only if it completes at least one of these amounts per second. They are about two thirds
	// of what the smallest supported volumes deliver. With lower values, a faulty disk under a moderate load would pass.
	busyBytes      = 16 << 20
	busyOperations = 200

	// A peer completes far more than this node if it exceeds these factors. The one for operations is higher, because a
	// flush takes one to three operations of the device.
	farMoreBytes      = 2
	farMoreOperations = 4

	// busyTimeoutsMax is for how many failure timeouts a flush may be pending on a busy disk. It covers faults that
	// affect a single file or request.
	busyTimeoutsMax = 10
)

// throughput is the work that a disk has completed in a period.
type throughput struct {
	core.DiskWork
	period core.Time
}

func (t throughput) bytesPerSecond() int64      { return t.perSecond(t.Written + t.Read) }
func (t throughput) operationsPerSecond() int64 { return t.perSecond(t.Operations) }

func (t throughput) perSecond(n int64) int64 {
	return n * 1000 / max(int64(t.period/core.Millisecond), 1)
}

// busy reports whether the work that this node's disk has completed explains its long flushes.
func (d *Detector) busy(now core.Time, c Cluster, own throughput) bool {
	// Only the limit that the disk is closer to is compared. A disk that is saturated with bytes combines its small
	// flushes, and thus completes far fewer operations than its peers.
	rate, least, farMore := throughput.bytesPerSecond, int64(busyBytes), int64(farMoreBytes)
	if own.operationsPerSecond()*busyBytes > own.bytesPerSecond()*busyOperations {
		rate, least, farMore = throughput.operationsPerSecond, busyOperations, farMoreOperations
	}
	return rate(own) >= least && !d.mostPeers(now, c, func(p *Peer) bool {
		theirs := p.flushes.work(now, slowWindow)
		return theirs.period >= core.Second && rate(theirs) > farMore*rate(own)
	})
}

// work returns what the disk has completed within a window.
func (h *history) work(now, window core.Time) throughput { return h.sumWork(now, window, 0) }

// workWhileSlow returns what the disk has completed within slowWindow while its flushes were slow. The rest of the window
// would make a disk look idle when a load begins, and busy when a fault begins.
func (h *history) workWhileSlow(now core.Time) throughput {
	return h.sumWork(now, slowWindow, slowAbove+1)
}

// sumWork adds up the intervals within a window that begin or end with a flush cost of at least minCost.
func (h *history) sumWork(now, window, minCost core.Time) (sum throughput) {
	for i := max(h.count-len(h.samples), 0) + 1; i < h.count; i++ {
		from, to := &h.samples[(i-1)%len(h.samples)], &h.samples[i%len(h.samples)]
		if now-from.at > window || max(from.cost, to.cost) < minCost {
			continue
		}
		sum.period += to.at - from.at
		sum.Written += to.completed.Written - from.completed.Written
		sum.Read += to.completed.Read - from.completed.Read
		sum.Operations += to.completed.Operations - from.completed.Operations
	}
	return sum
}
