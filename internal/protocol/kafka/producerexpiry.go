package kafka

import (
	"slices"
	"sync"

	"trine/internal/core"
	"trine/internal/protocol/kafka/settings"
)

// Bounds of the time between two checks for idle producers. The upper one is the default of Kafka's internal setting
// producer.id.expiration.check.interval.ms.
const (
	producerCheckMin = core.Second
	producerCheckMax = 10 * core.Minute
)

// producerExpiry schedules the checks that apply producer.id.expiration.ms. A producer expires at most two checks late.
type producerExpiry struct {
	mu      sync.Mutex
	due     core.Time // of the next check; 0 if none is scheduled
	running bool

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
			f.expireProducers(f.core.Streams().List(""), f.finishProducerCheck)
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

// expireProducers checks one stream after another, so that many streams cause no burst of writes.
func (f *Front) expireProducers(streams []*core.Stream, done func()) {
	for i, s := range streams {
		if s.Leader == f.self() {
			request := core.ProducerExpiry{Stream: s.ID, IdleMs: f.brokers.Now().Int(settings.ProducerExpiration)}
			f.core.ExpireProducers(request, func() {
				f.cfg.Later(0, func() { f.expireProducers(streams[i+1:], done) })
			})
			return
		}
	}
	done()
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
		f.expireProducers(short, f.scheduleCopyCheck)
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
	var ids []core.StreamID
	for _, n := range nodes {
		if n.Reachable() {
			ids = append(ids, n.Health.LargeStates...)
		}
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if s := x.copies[id]; s != nil {
			short = append(short, s)
		}
	}
	return short, true
}
