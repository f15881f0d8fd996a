package node

import (
	"context"
	"runtime"
	"runtime/metrics"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
	"trine/internal/node/fanout"
)

const (
	fanoutWindowMin = 1 << 20
	// fanoutGarbageMin is the size of the large copies after which a small heap is collected.
	fanoutGarbageMin = 16 << 20
	largeCopyBytes   = 1 << 20
)

func (n *Node) newFanoutWindow() *fanout.Window {
	return fanout.New(fanout.Config{Bytes: max(n.tailsBytes()/16, fanoutWindowMin), Submit: n.submitAppends,
		Copied: new(copyCollector).add, Stream: n.view.stream, OnLoop: n.onLoop, Now: n.mono, Stopped: n.stopped})
}

func (n *Node) submitAppends(as []core.Append) {
	shard.EncodeLarge(as, func() core.Stamp { return n.now().Wall })
	n.ask(&request.Append{Appends: as})
}

// DrainFanouts waits until the remaining copies of messages are stored, their streams are stalled, or ctx ends. Call it
// before Close, when no clients are left.
func (n *Node) DrainFanouts(ctx context.Context) {
	for n.fanouts.Advancing() && ctx.Err() == nil && !n.stopped() {
		time.Sleep(10 * time.Millisecond)
	}
}

// copyCollector frees the copies of large messages early. A busy node collects garbage rarely, so that their garbage
// would otherwise need many times the memory of the window.
type copyCollector struct{ bytes uint64 }

func (c *copyCollector) add(appends, bytes int) {
	if bytes < appends*largeCopyBytes {
		return
	}
	c.bytes += uint64(bytes)
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	if c.bytes >= max(fanoutGarbageMin, live[0].Value.Uint64()) { // the cost of a collection grows with the heap
		c.bytes = 0
		runtime.GC()
	}
}
