package management

import (
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/core/forecast"
)

// beyond is above every offset: a read from there says where a stream begins and ends.
const beyond = core.Offset(1) << 60

// slowQueueWait is how long a list of queues waits for a healthy one. Autoscalers read a missing count as an empty queue, so
// a late response is better than an incomplete one.
const slowQueueWait = 8 * time.Second

// The requests for counts are spread over time, because clients wait behind them in the event loops.
const (
	inspectBatch = 64
	inspectPause = time.Millisecond
)

// countStream counts the messages in a stream. It calls done on the event loop.
func (s *server) countStream(q *core.Stream, done func(int64, error)) {
	log := s.f.Core().Log()
	log.Read(core.Read{Parts: []core.ReadPart{{Stream: q.ID, From: beyond}}}, func(as []core.ReadAnswer) {
		start, end := as[0].Start, as[0].Committed
		switch {
		case core.KindOf(as[0].Err) != core.OutOfRange:
			done(0, as[0].Err)
		case q.Takeover == nil:
			done(int64(end-start), nil)
		default:
			log.Find(core.Find{Stream: q.ID, Kind: core.FindStart}, func(found core.Found, err error) {
				done(found.Gap.Count(start, end), err)
			})
		}
	})
}

// inspectAll requests the counts of queues concurrently, and omits those that fail or do not respond. It waits up to
// maxWait for healthy queues. All messages of a stream count as ready, as in RabbitMQ.
func (s *server) inspectAll(c *call, queues []*core.Stream, maxWait time.Duration) map[core.StreamID]core.QueueInfo {
	type outcome struct {
		id core.StreamID
		core.QueueInfo
		err error
	}
	told := make(chan outcome, len(queues))
	pending := make(map[core.StreamID]*core.Stream, len(queues))
	for i, q := range queues {
		if i > 0 && i%inspectBatch == 0 {
			time.Sleep(inspectPause)
		}
		pending[q.ID] = q
		if q.Queue != nil {
			s.f.Core().Queue().Inspect(q.ID, func(i core.QueueInfo, err error) { told <- outcome{q.ID, i, err} })
			continue
		}
		s.countStream(q, func(n int64, err error) { told <- outcome{q.ID, core.QueueInfo{Ready: n}, err} })
	}
	ticker := time.NewTicker(inspectMax) // unlike a deadline, it counts a stall of this process only once
	defer ticker.Stop()
	infos := map[core.StreamID]core.QueueInfo{}
	for waited := time.Duration(0); len(pending) > 0; {
		select {
		case o := <-told:
			delete(pending, o.id)
			if o.err == nil {
				infos[o.id] = o.QueueInfo
			}
		case <-ticker.C:
			waited += inspectMax
			if len(told) == 0 && (waited >= maxWait || !s.anyHealthy(pending)) {
				return infos
			}
		case <-c.Context().Done():
			return infos
		}
	}
	return infos
}

// anyHealthy reports whether one of the queues is available, and has no leader on an unreachable node.
func (s *server) anyHealthy(queues map[core.StreamID]*core.Stream) bool {
	outlook := s.outlook()
	for _, q := range queues {
		leaderLost := slices.ContainsFunc(q.Members, func(m core.Member) bool { return m.Node == q.Leader && !outlook.Alive(m.Disk) })
		if !leaderLost && outlook.Service(q) != forecast.Stopped {
			return true
		}
	}
	return false
}

// countReaders adds the consumers of streams to what they said: each is known to its own node alone.
func (k *known) countReaders(all []object) {
	streams := map[string]core.StreamID{}
	for _, o := range all {
		if q := k.streams[keyOf(o)]; q.Queue == nil {
			streams[keyOf(o)] = q.ID
		}
	}
	if len(streams) == 0 {
		return
	}
	for _, p := range k.s.gather(k.c, "consumers") {
		for _, o := range p.Consumers {
			host, _ := dotted(o, "queue.vhost").(string)
			name, _ := dotted(o, "queue.name").(string)
			id, is := streams[host+"\x00"+name]
			if i, told := k.infos[id]; is && told {
				i.Consumers = append(i.Consumers, core.ConsumerInfo{Active: true, Credit: 1})
				k.infos[id] = i
			}
		}
	}
}
