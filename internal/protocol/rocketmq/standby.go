package rocketmq

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/pop/ledger"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/monitor"
)

// This file implements monitor.Replicator. A whole link copies the offsets as a stream, so it transfers only the
// state of pop consumers. A selection transfers both.

var _ monitor.Replicator = surveyed{}

// readOnly reports whether a link has made the cluster metadata read-only.
func (f *Front) readOnly() bool {
	_, readOnly := f.core.Cluster().Get(core.ReadOnlyKey)
	return readOnly
}

// groupPosition is the state of one group in one queue.
type groupPosition struct {
	Group  string       `json:"group"`
	Topic  string       `json:"topic"`
	Broker string       `json:"broker"`
	Queue  int          `json:"queue"`
	Offset *core.Offset `json:"offset,omitempty"`
	Pop    []byte       `json:"pop,omitempty"`
}

// queues returns the queues of the selected topics by the IDs of their streams.
func (r surveyed) queues(l monitor.Link) map[core.StreamID]*topology.Queue {
	queues := map[core.StreamID]*topology.Queue{}
	for _, name := range r.f.view.Topics() {
		if t := r.f.view.Topic([]byte(name)); t != nil && l.Selects(name) {
			for _, p := range t.Parts {
				for _, q := range p.Queues {
					if s := q.Stream.Load(); s != nil {
						queues[s.ID] = q
					}
				}
			}
		}
	}
	return queues
}

// committed returns the current offsets in the given queues, including those of the broker's own readers.
func (r surveyed) committed(ctx context.Context, queues map[core.StreamID]*topology.Queue) (map[ledger.Key]core.Offset, error) {
	all, places := map[ledger.Key]core.Offset{}, map[string]core.StreamID{}
	if len(queues) == 0 {
		return all, nil
	}
	if err := front.AwaitDone(ctx, r.f.offsets.current); err != nil {
		return nil, err
	}
	for id, q := range queues {
		places[string(appendPlace(nil, q))] = id
	}
	r.f.offsets.mu.Lock()
	defer r.f.offsets.mu.Unlock()
	for group, offsets := range r.f.offsets.at {
		for place := range offsets {
			id, selected := places[place]
			if !selected {
				continue
			}
			if offset, _, known := r.f.offsets.lookup(group, queues[id]); known {
				all[ledger.Key{Group: group, Stream: id}] = core.Offset(offset)
			}
		}
	}
	return all, nil
}

// ExportPositions implements monitor.Replicator.
func (r surveyed) ExportPositions(ctx context.Context, l monitor.Link) ([]byte, error) {
	states, err := r.f.pops.States(ctx)
	if err != nil || l.Whole && len(states) == 0 {
		return []byte("[]"), err
	}
	queues, offsets := r.queues(l), map[ledger.Key]core.Offset{}
	if !l.Whole {
		if offsets, err = r.committed(ctx, queues); err != nil {
			return nil, err
		}
	}
	keys := slices.AppendSeq(slices.Collect(maps.Keys(states)), maps.Keys(offsets))
	slices.SortFunc(keys, func(a, b ledger.Key) int {
		return cmp.Or(strings.Compare(a.Group, b.Group), cmp.Compare(a.Stream, b.Stream))
	})
	var all []groupPosition
	for _, k := range slices.Compact(keys) {
		if q := queues[k.Stream]; q != nil {
			p := groupPosition{Group: k.Group, Topic: q.Topic, Broker: q.Group, Queue: q.ID, Pop: states[k]}
			if offset, known := offsets[k]; known {
				p.Offset = &offset
			}
			all = append(all, p)
		}
	}
	return json.Marshal(all)
}

// ImportPositions implements monitor.Replicator.
func (r surveyed) ImportPositions(ctx context.Context, l monitor.Link, positions []byte) error {
	var all []groupPosition
	if err := json.Unmarshal(positions, &all); err != nil {
		return err
	}
	local, err := r.f.pops.States(ctx)
	if err != nil || len(all)+len(local) == 0 {
		return err
	}
	queues, states, offsets := r.queues(l), map[ledger.Key][]byte{}, map[ledger.Key]core.Offset{}
	for k := range local {
		if q := queues[k.Stream]; l.Whole && q != nil && q.ReadOnly() {
			states[k] = nil
		}
	}
	for _, p := range all {
		q := r.f.queueAt(p.Topic, p.Broker, p.Queue)
		if q == nil || !q.ReadOnly() || !topology.NamesGroup([]byte(p.Group)) || !l.Selects(p.Topic) {
			continue
		}
		k := ledger.Key{Group: p.Group, Stream: q.Stream.Load().ID}
		if states[k] = p.Pop; p.Offset != nil && !l.Whole {
			offsets[k] = *p.Offset
		}
	}
	ends := monitor.NewEnds(r.f.core.Log())
	if err := r.f.pops.Adopt(ctx, local, states, func(s core.StreamID) (core.Offset, bool) {
		return ends.Clamp(ctx, s, math.MaxInt64)
	}); err != nil || len(offsets) == 0 {
		return cmp.Or(err, ends.Err())
	}
	current, err := r.committed(ctx, queues)
	if err != nil {
		return err
	}
	maps.DeleteFunc(offsets, func(k ledger.Key, offset core.Offset) bool {
		old, known := current[k]
		return known && (old == offset || len(r.f.clients(k.Group)) > 0) || queues[k.Stream] == nil
	})
	err = r.commit(ctx, queues, offsets, func(k ledger.Key, offset core.Offset) (core.Offset, bool) {
		return ends.Clamp(ctx, k.Stream, offset)
	})
	return cmp.Or(err, ends.Err())
}

// commit stores each offset as adjust returns it, unless adjust returns false.
func (r surveyed) commit(ctx context.Context, queues map[core.StreamID]*topology.Queue, offsets map[ledger.Key]core.Offset,
	adjust func(ledger.Key, core.Offset) (core.Offset, bool)) error {
	var records []core.Record
	for k, offset := range offsets {
		if offset, ok := adjust(k, offset); ok {
			records = append(records, offsetRecord([]byte(k.Group), queues[k.Stream], offset))
		}
	}
	const recordsMax = 1000
	for batch := range slices.Chunk(records, recordsMax) {
		if err := front.AwaitDone(ctx, func(done func(error)) {
			r.f.offsets.append(core.Append{Records: batch, To: told{done}})
		}); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// TakeOver implements monitor.Replicator.
func (r surveyed) TakeOver(ctx context.Context, l monitor.Link, promoted bool) error {
	if changes := r.f.view.AdoptBrokers(l.Selects); len(changes) > 0 {
		if _, err := front.Await(ctx, func(done func(core.Revision, error)) { r.f.core.Cluster().Put(changes, done) }); err != nil {
			return err
		}
	}
	if !promoted || !l.Whole {
		return nil
	}
	// Offsets can be beyond the end of a queue that the link had left out. Their groups would skip the next messages.
	queues, ends := r.queues(l), monitor.NewEnds(r.f.core.Log())
	offsets, err := r.committed(ctx, queues)
	if err != nil {
		return err
	}
	failed := r.commit(ctx, queues, offsets, func(k ledger.Key, offset core.Offset) (core.Offset, bool) {
		clamped, known := ends.Clamp(ctx, k.Stream, offset)
		return clamped, known && clamped < offset
	})
	unchecked, err := ends.Unchecked(r.f.core)
	if err == nil && len(unchecked) > 0 && r.f.core.Cluster().Version() < core.LossesVersion { // otherwise, package position corrects them
		r.f.o.Log.Warn("queues are unavailable; consumer offsets may be beyond their ends", "streams", unchecked)
	}
	return cmp.Or(failed, err)
}
