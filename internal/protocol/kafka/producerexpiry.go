package kafka

import (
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
			f.expireProducers(f.core.Streams().List("")) // producers also write to the topics of other protocols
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
func (f *Front) expireProducers(streams []*core.Stream) {
	for i, s := range streams {
		if s.Leader == f.self() {
			request := core.ProducerExpiry{Stream: s.ID, IdleMs: f.brokers.Now().Int(settings.ProducerExpiration)}
			f.core.ExpireProducers(request, func() {
				f.cfg.Later(0, func() { f.expireProducers(streams[i+1:]) })
			})
			return
		}
	}
	f.producerExpiry.mu.Lock()
	f.producerExpiry.running = false
	f.producerExpiry.mu.Unlock()
	f.scheduleProducerExpiry()
}
