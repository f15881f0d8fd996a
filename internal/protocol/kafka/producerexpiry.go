package kafka

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/protocol/kafka/settings"
)

// Bounds of the time between two checks for idle producers. The upper one is the default of Kafka's internal setting
// producer.id.expiration.check.interval.ms.
const (
	producerCheckMin = core.Second
	producerCheckMax = 10 * core.Minute
)

// earlyExpiryMs replaces the default of producer.id.expiration.ms in partitions that are short of memory. A producer is
// needed only to detect its retries, which by default end after 2 minutes in the Java client and 5 in librdkafka.
const earlyExpiryMs = 15 * 60 * 1000

const tooManyProducersReason = "topic %q has no memory for another idempotent producer; " +
	"reuse producers, lower " + settings.ProducerExpiration + " or raise --memory-max"

// producerExpiry schedules the checks that apply producer.id.expiration.ms. A producer expires at most two checks late.
type producerExpiry struct {
	mu      sync.Mutex
	due     core.Time // of the next check; 0 if none is scheduled
	running bool

	memoryCheckAt atomic.Int64 // the core.Time before which checkProducerMemory does nothing

	copies map[core.StreamID]*core.Stream // the partitions that follow another cluster; nil unless checkCopiedProducers is active
}

// scheduleProducerExpiry schedules the next check, or brings it forward after the setting was lowered.
func (f *Front) scheduleProducerExpiry() {
	x := &f.producerExpiry
	x.mu.Lock()
	defer x.mu.Unlock()
	idle := core.Time(f.brokers.Now().Int(settings.ProducerExpiration)) * core.Millisecond
	due := f.cfg.Now().Mono + min(max(idle/4, producerCheckMin), producerCheckMax)
	if x.running || x.due != 0 && x.due <= due {
		return
	}
	x.due = due
	f.cfg.Later(due, func() {
		if x.start(due) {
			// Producers also write to the topics of other protocols.
			f.expireProducers(f.core.Streams().List(""), shortOfMemory(f.core.Cluster().Nodes()), f.finishProducerCheck)
		}
	})
}

// start reports whether a check is still the scheduled one, and if so records that it runs.
func (x *producerExpiry) start(due core.Time) bool {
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
func (f *Front) expireProducers(streams []*core.Stream, short []core.StreamID, done func()) {
	for i, s := range streams {
		if s.Leader == f.self() {
			request := core.ProducerExpiry{Stream: s.ID, IdleMs: producerIdleMs(f.brokers.Now(), s, short)}
			f.core.ExpireProducers(request, func() {
				f.cfg.Later(0, func() { f.expireProducers(streams[i+1:], short, done) })
			})
			return
		}
	}
	done()
}

// producerIdleMs returns the time after which a stream's idle producers expire. It never shortens a configured time, or
// that of a copy, whose producers expire by their timestamps.
func producerIdleMs(b *settings.Broker, s *core.Stream, short []core.StreamID) int64 {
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

// checkProducerMemory expires the producers of the partitions that are short of memory, because new producers could use up
// the rest before the next regular check. It is called for every batch, and acts at most once per second.
func (f *Front) checkProducerMemory(now core.Time) {
	next := &f.producerExpiry.memoryCheckAt
	due := next.Load()
	if int64(now) < due || !next.CompareAndSwap(due, math.MaxInt64) {
		return
	}
	done := func() { next.Store(int64(f.cfg.Now().Mono + producerCheckMin)) }
	short := shortOfMemory(f.core.Cluster().Nodes())
	if len(short) == 0 {
		done()
		return
	}
	f.cfg.Later(0, func() {
		var partitions []*core.Stream
		for _, s := range f.core.Streams().List("") {
			if _, isShort := slices.BinarySearch(short, s.ID); isShort && s.Queue == nil {
				partitions = append(partitions, s)
			}
		}
		f.expireProducers(partitions, short, done)
	})
}

func (f *Front) finishProducerCheck() {
	f.producerExpiry.mu.Lock()
	f.producerExpiry.running = false
	f.producerExpiry.mu.Unlock()
	f.scheduleProducerExpiry()
}

// trackCopy records whether a partition follows another cluster, and starts checkCopiedProducers for the first one.
func (f *Front) trackCopy(s *core.Stream, deleted bool) {
	x := &f.producerExpiry
	x.mu.Lock()
	defer x.mu.Unlock()
	if deleted || s.Role != core.RoleFollowing {
		delete(x.copies, s.ID)
		return
	}
	if x.copies == nil {
		x.copies = map[core.StreamID]*core.Stream{}
		f.scheduleCopyCheck()
	}
	x.copies[s.ID] = s
}

func (f *Front) scheduleCopyCheck() {
	f.cfg.Later(f.cfg.Now().Mono+producerCheckMin, f.checkCopiedProducers)
}

// checkCopiedProducers expires the producers of the copied partitions that are short of memory. A link can copy the producers of
// many days within seconds, and would then have to wait for the next regular check.
func (f *Front) checkCopiedProducers() {
	short, remaining := f.producerExpiry.copiesShortOfMemory(f.core.Cluster().Nodes())
	if remaining {
		f.expireProducers(short, nil, f.scheduleCopyCheck)
	}
}

// copiesShortOfMemory also reports whether any copies remain. If not, trackCopy starts the next check.
func (x *producerExpiry) copiesShortOfMemory(nodes []core.NodeInfo) (short []*core.Stream, remaining bool) {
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
