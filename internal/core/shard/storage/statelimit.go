package storage

import (
	"cmp"
	"slices"

	"trine/internal/core"
)

// The state of replicas grows with the backlogs of queues, and with the producers of topics. A node limits it in two
// stages, which it reports in core.Health. It first lists its largest states, and front ends block their publishers if
// they can. At the limit, leaders also reject the writes that would enlarge those states.
const (
	// smallStateBytes is the state that a replica may always have. Smaller states do not count toward the limit.
	smallStateBytes = 16 << 10
	// shortQueueMessages is the backlog that a queue may always have.
	shortQueueMessages = 1000
	// replicaStateMax is the limit for one replica. It keeps a checkpoint within core.PeerMessageBytesMax.
	replicaStateMax = 512 << 20
	largeStatesMax  = 8192 // in one heartbeat

	// Percentages of a limit. A stage ends below its threshold by the hysteresis.
	blockPercent, rejectPercent, hysteresisPercent = 80, 100, 5

	// rejectDelay lets front ends stop first, because a rejected message is lost if its publisher expects no confirm.
	rejectDelay = core.Second
)

// States is the memory that the applied state of one shard's replicas uses.
type States struct {
	bytes        int
	limitedBytes int // of limited
	limited      map[*Replica]struct{}
}

// weigh records the current size of a replica's state.
func (s *States) weigh(r *Replica, bytes int) {
	was := r.stateBytes
	r.stateBytes = bytes
	s.bytes += bytes - was
	if was > smallStateBytes {
		s.limitedBytes -= was
	}
	if bytes > smallStateBytes {
		s.limitedBytes += bytes
	}
	switch {
	case was <= smallStateBytes && bytes > smallStateBytes:
		s.limited[r] = struct{}{}
	case was > smallStateBytes && bytes <= smallStateBytes:
		delete(s.limited, r)
	}
}

// WeighState updates the replica's part of its shard's States.
func (r *Replica) WeighState() {
	if r.Def == nil {
		return
	}
	bytes := r.StateBytes()
	if cp := r.Checkpoint; cp != nil {
		bytes += len(cp.Memory) + len(cp.Machine)
	}
	r.writer.States.weigh(r, bytes)
}

// ReviewStates updates this node's report on the states of all shards, and determines which streams reject writes. It
// returns the size of all states. Call it before each heartbeat.
func (w *Writer) ReviewStates(shards []*States) (bytes int) {
	limited, count := 0, 0
	for _, s := range shards {
		bytes, limited, count = bytes+s.bytes, limited+s.limitedBytes, count+len(s.limited)
	}
	d, limit := w.disk, 0
	if d.StatesBytes != nil {
		limit = d.StatesBytes()
	}
	exceeds := func(percent int, active bool) bool {
		if active {
			percent -= hysteresisPercent
		}
		return limit > 0 && limited > limit/100*percent
	}
	d.statesLow = exceeds(blockPercent, d.statesLow)
	threshold := replicaStateMax / 100 * blockPercent
	if d.statesLow { // the states below this share use at most half of the limit
		threshold = min(threshold, limit/2/count)
	}
	var large []core.StreamID
	var largest *Replica
	if limited > threshold {
		large, largest = statesAbove(shards, threshold)
	}
	switch was := w.Peers.Own().LargeStates; {
	case len(was) == 0 && len(large) > 0:
		w.Loop.Warn("memory for backlogs and producers is low; blocking the publishers of the largest queues and topics",
			"bytes", limited, "limit", limit, "streams", len(large), "largest", largest.Name())
	case len(was) > 0 && len(large) == 0:
		w.Loop.Info("memory for backlogs and producers is no longer low", "bytes", limited)
	}
	w.Peers.SetLargeStates(large, exceeds(rejectPercent, w.Peers.Own().StateFull))
	w.scheduleRejections()
	return bytes
}

// statesAbove returns the sorted IDs of the streams whose state exceeds a size, and the largest of them.
func statesAbove(shards []*States, threshold int) (ids []core.StreamID, largest *Replica) {
	var found []*Replica
	for _, s := range shards {
		for r := range s.limited {
			if r.stateBytes > threshold && r.mayBlock() {
				found = append(found, r)
			}
		}
	}
	if len(found) == 0 {
		return nil, nil
	}
	largestFirst := func(a, b *Replica) int { return cmp.Or(b.stateBytes-a.stateBytes, cmp.Compare(a.ID, b.ID)) }
	if len(found) > largeStatesMax {
		slices.SortFunc(found, largestFirst)
		found = found[:largeStatesMax]
	}
	for _, r := range found {
		ids = append(ids, r.ID)
	}
	slices.Sort(ids)
	return ids, slices.MinFunc(found, largestFirst)
}

// mayBlock reports whether stopping the replica's publishers can help. The state of a short queue is mostly that of its
// consumers, which would never shrink.
func (r *Replica) mayBlock() bool {
	if r.Queue == nil {
		return !r.consumerState
	}
	messages, _ := r.Queue.Live()
	return messages > shortQueueMessages
}

// scheduleRejections collects the streams for which any reachable node has no memory left.
func (w *Writer) scheduleRejections() {
	d := w.disk
	previous := d.rejectFrom
	d.rejectFrom = nil
	add := func(report *core.Health) {
		if !report.StateFull {
			return
		}
		if d.rejectFrom == nil {
			d.rejectFrom = map[core.StreamID]core.Time{}
		}
		for _, id := range report.LargeStates {
			d.rejectFrom[id] = cmp.Or(previous[id], w.Loop.Now.Mono+rejectDelay)
		}
	}
	add(w.Peers.Own())
	for _, p := range w.Peers.All {
		if p.Reachable() {
			add(p.Report())
		}
	}
}

// ShortOfMemory reports whether a reachable node is low on memory, and lists the stream among its largest states.
func (r *Replica) ShortOfMemory() bool {
	set := r.writer.Peers
	for _, p := range set.All {
		if p.Reachable() && slices.Contains(p.Report().LargeStates, r.ID) {
			return true
		}
	}
	return slices.Contains(set.Own().LargeStates, r.ID)
}

// CheckState returns an error if a leader must reject a producer's messages, because a replica lacks the memory for them.
func (r *Replica) CheckState(producer int64) *core.Error {
	from, listed := r.writer.disk.rejectFrom[r.ID]
	switch {
	case r.Queue != nil && r.stateBytes > replicaStateMax:
		return r.Fail("append", core.Full, "the queue has too many messages; consume or purge some")
	case !listed || r.Now() < from:
	case r.Queue != nil:
		return r.Fail("append", core.Full, "a replica has no memory for a larger backlog; consume messages or raise --memory-max")
	case producer >= 0 && !r.Appended().HasProducer(producer):
		return r.Fail("append", core.Full, core.ProducersFull)
	}
	return nil
}
