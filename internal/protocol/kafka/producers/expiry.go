package producers

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/settings"
)

// Bounds of the time between two checks for idle producers. The upper one is the default of Kafka's internal setting
// producer.id.expiration.check.interval.ms.
const (
	checkIntervalMin = core.Second
	checkIntervalMax = 10 * core.Minute
)

// earlyExpiryMs replaces the default of producer.id.expiration.ms in partitions that are short of memory. A producer is
// needed only to detect its retries, which by default end after 2 minutes in the Java client and 5 in librdkafka.
const earlyExpiryMs = 15 * 60 * 1000

// Expiry schedules the checks that apply producer.id.expiration.ms. A producer expires at most two checks late.
type Expiry struct {
	node    *env.Node
	brokers *settings.BrokerStore

	mu      sync.Mutex
	due     core.Time // of the next check; 0 if none is scheduled
	running bool

	memoryCheckAt atomic.Int64 // the core.Time before which CheckMemory does nothing

	copies map[core.StreamID]*core.Stream // the partitions that follow another cluster; nil unless checkCopiedProducers is active
}

// NewExpiry returns the checks for a node. Call Schedule to start them.
func NewExpiry(node *env.Node, brokers *settings.BrokerStore) *Expiry {
	return &Expiry{node: node, brokers: brokers}
}

// Schedule schedules the next check, or brings it forward after the setting was lowered.
func (x *Expiry) Schedule() {
	x.mu.Lock()
	defer x.mu.Unlock()
	idle := core.Time(x.brokers.Now().Int(settings.ProducerExpiration)) * core.Millisecond
	due := x.node.Now().Mono + min(max(idle/4, checkIntervalMin), checkIntervalMax)
	if x.running || x.due != 0 && x.due <= due {
		return
	}
	x.due = due
	x.node.Later(due, func() {
		if x.start(due) {
			// Producers also write to the topics of other protocols.
			x.expireProducers(x.node.Core.Streams().List(""), shortOfMemory(x.node.Cluster().Nodes()), x.finishCheck)
		}
	})
}

// start reports whether a check is still the scheduled one, and if so records that it runs.
func (x *Expiry) start(due core.Time) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.due != due {
		return false
	}
	x.due, x.running = 0, true
	return true
}

// expireProducers checks one stream after another, so that many streams cause no burst of writes. short is the
// result of shortOfMemory.
func (x *Expiry) expireProducers(streams []*core.Stream, short []core.StreamID, done func()) {
	for i, s := range streams {
		if s.Leader == x.node.ID() {
			request := core.ProducerExpiry{Stream: s.ID, IdleMs: idleMs(x.brokers.Now(), s, short)}
			x.node.Core.ExpireProducers(request, func() {
				x.node.Go(func() { x.expireProducers(streams[i+1:], short, done) })
			})
			return
		}
	}
	done()
}

// idleMs returns the time after which a stream's idle producers expire. It never shortens a configured time, or
// that of a copy, whose producers expire by their timestamps.
func idleMs(b *settings.Broker, s *core.Stream, short []core.StreamID) int64 {
	_, isShort := slices.BinarySearch(short, s.ID)
	if isShort && s.Role == core.RoleOwn && b.IsDefault(settings.ProducerExpiration) {
		return earlyExpiryMs
	}
	return b.Int(settings.ProducerExpiration)
}

// shortOfMemory returns the sorted IDs of the streams for which a reachable node is low on memory.
func shortOfMemory(nodes []core.NodeInfo) (ids []core.StreamID) {
	for _, n := range nodes {
		if n.Reachable() {
			ids = append(ids, n.Health.LargeStates...)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// CheckMemory expires the producers of the partitions that are short of memory, because new producers could use up
// the rest before the next regular check. It is called for every batch, and acts at most once per second.
func (x *Expiry) CheckMemory(now core.Time) {
	next := &x.memoryCheckAt
	due := next.Load()
	if int64(now) < due || !next.CompareAndSwap(due, math.MaxInt64) {
		return
	}
	done := func() { next.Store(int64(x.node.Now().Mono + checkIntervalMin)) }
	short := shortOfMemory(x.node.Cluster().Nodes())
	if len(short) == 0 {
		done()
		return
	}
	x.node.Go(func() {
		var partitions []*core.Stream
		for _, s := range x.node.Core.Streams().List("") {
			if _, isShort := slices.BinarySearch(short, s.ID); isShort && s.Queue == nil {
				partitions = append(partitions, s)
			}
		}
		x.expireProducers(partitions, short, done)
	})
}

func (x *Expiry) finishCheck() {
	x.mu.Lock()
	x.running = false
	x.mu.Unlock()
	x.Schedule()
}

// TrackCopy records whether a partition follows another cluster, and starts checkCopiedProducers for the first one.
func (x *Expiry) TrackCopy(s *core.Stream, deleted bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if deleted || s.Role != core.RoleFollowing {
		delete(x.copies, s.ID)
		return
	}
	if x.copies == nil {
		x.copies = map[core.StreamID]*core.Stream{}
		x.scheduleCopyCheck()
	}
	x.copies[s.ID] = s
}

func (x *Expiry) scheduleCopyCheck() {
	x.node.After(checkIntervalMin, x.checkCopiedProducers)
}

// checkCopiedProducers expires the producers of the copied partitions that are short of memory. A link can copy the producers of
// many days within seconds, and would then have to wait for the next regular check.
func (x *Expiry) checkCopiedProducers() {
	short, remaining := x.copiesShortOfMemory(x.node.Cluster().Nodes())
	if remaining {
		x.expireProducers(short, nil, x.scheduleCopyCheck)
	}
}

// copiesShortOfMemory also reports whether any copies remain. If not, TrackCopy starts the next check.
func (x *Expiry) copiesShortOfMemory(nodes []core.NodeInfo) (short []*core.Stream, remaining bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.copies) == 0 {
		x.copies = nil
		return nil, false
	}
	for _, id := range shortOfMemory(nodes) {
		if s := x.copies[id]; s != nil {
			short = append(short, s)
		}
	}
	return short, true
}
