package standby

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
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/membership"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/pop"
	"trine/internal/protocol/rocketmq/pop/ledger"
	"trine/internal/protocol/rocketmq/store"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/monitor"
)

// Replicator exports and imports positions. It has no state of its own.
type Replicator struct {
	Node    *env.Node
	Store   *store.Store
	Offsets *offsets.Store
	Members *membership.Registry
	Pop     *pop.Service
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

type (
	queueMap  = map[core.StreamID]*topology.Queue
	offsetMap = map[ledger.Key]core.Offset
)

// committed returns the current offsets in the given queues, including the broker's own.
func (r *Replicator) committed(ctx context.Context, queues queueMap) (offsetMap, error) {
	all, ids := offsetMap{}, map[*topology.Queue]core.StreamID{}
	if len(queues) == 0 {
		return all, nil
	}
	if err := front.AwaitDone(ctx, r.Offsets.Sync); err != nil {
		return nil, err
	}
	for id, q := range queues {
		ids[q] = id
	}
	for p, offset := range r.Offsets.In(queues) {
		all[ledger.Key{Group: p.Group, Stream: ids[p.Queue]}] = offset
	}
	return all, nil
}

// ExportPositions encodes the positions in the topics that a link selects.
func (r *Replicator) ExportPositions(ctx context.Context, l monitor.Link) ([]byte, error) {
	popStates, err := r.Pop.States(ctx)
	if err != nil || l.Whole && len(popStates) == 0 {
		return []byte("[]"), err
	}
	queues, committed := r.Store.Queues(l.Selects), offsetMap{}
	if !l.Whole {
		if committed, err = r.committed(ctx, queues); err != nil {
			return nil, err
		}
	}
	keys := slices.AppendSeq(slices.Collect(maps.Keys(popStates)), maps.Keys(committed))
	slices.SortFunc(keys, func(a, b ledger.Key) int {
		return cmp.Or(strings.Compare(a.Group, b.Group), cmp.Compare(a.Stream, b.Stream))
	})
	var all []groupPosition
	for _, k := range slices.Compact(keys) {
		if q := queues[k.Stream]; q != nil {
			p := groupPosition{Group: k.Group, Topic: q.Topic, Broker: q.Group, Queue: q.ID, Pop: popStates[k]}
			if offset, known := committed[k]; known {
				p.Offset = &offset
			}
			all = append(all, p)
		}
	}
	return json.Marshal(all)
}

// ImportPositions applies the result of the primary's ExportPositions.
func (r *Replicator) ImportPositions(ctx context.Context, l monitor.Link, positions []byte) error {
	var all []groupPosition
	if err := json.Unmarshal(positions, &all); err != nil {
		return err
	}
	local, err := r.Pop.States(ctx)
	if err != nil || len(all)+len(local) == 0 {
		return err
	}
	queues, popStates, imported := r.Store.Queues(l.Selects), map[ledger.Key][]byte{}, offsetMap{}
	for k := range local {
		if q := queues[k.Stream]; l.Whole && q != nil && q.ReadOnly() {
			popStates[k] = nil // deleted, unless the primary still has it
		}
	}
	for _, p := range all {
		q := r.Store.Queue(p.Topic, p.Broker, p.Queue)
		if q == nil || !q.ReadOnly() || !topology.NamesGroup([]byte(p.Group)) || !l.Selects(p.Topic) {
			continue
		}
		k := ledger.Key{Group: p.Group, Stream: q.Stream.Load().ID}
		if popStates[k] = p.Pop; p.Offset != nil && !l.Whole {
			imported[k] = *p.Offset
		}
	}
	ends := monitor.NewEnds(r.Node.Core.Log())
	err = r.Pop.Adopt(ctx, local, popStates, func(s core.StreamID) (core.Offset, bool) { return ends.Clamp(ctx, s, math.MaxInt64) })
	if err != nil || len(imported) == 0 {
		return cmp.Or(err, ends.Err())
	}
	current, err := r.committed(ctx, queues)
	if err != nil {
		return err
	}
	maps.DeleteFunc(imported, func(k ledger.Key, offset core.Offset) bool {
		old, known := current[k]
		return known && (old == offset || len(r.Members.ClientIDs(k.Group)) > 0) || queues[k.Stream] == nil
	})
	err = r.commit(ctx, queues, imported, func(k ledger.Key, offset core.Offset) (core.Offset, bool) { return ends.Clamp(ctx, k.Stream, offset) })
	return cmp.Or(err, ends.Err())
}

// commit stores each offset as adjust returns it, unless adjust returns false.
func (r *Replicator) commit(ctx context.Context, queues queueMap, all offsetMap, adjust func(ledger.Key, core.Offset) (core.Offset, bool)) error {
	var records []core.Record
	for k, offset := range all {
		if offset, ok := adjust(k, offset); ok {
			records = append(records, offsets.Record([]byte(k.Group), queues[k.Stream], offset))
		}
	}
	const recordsMax = 1000
	for batch := range slices.Chunk(records, recordsMax) {
		if err := front.AwaitDone(ctx, func(done func(error)) { r.Offsets.Append(batch, done) }); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// TakeOver assigns the brokers of a link's topics to this cluster's nodes. After the promotion of a whole cluster, it also
// lowers the offsets that are beyond the end of a queue, because their groups would skip the next messages.
func (r *Replicator) TakeOver(ctx context.Context, l monitor.Link, promoted bool) error {
	if changes := r.Node.View.AdoptBrokers(l.Selects); len(changes) > 0 {
		if _, err := front.Await(ctx, func(done func(core.Revision, error)) { r.Node.Cluster().Put(changes, done) }); err != nil {
			return err
		}
	}
	if !promoted || !l.Whole {
		return nil
	}
	queues, ends := r.Store.Queues(l.Selects), monitor.NewEnds(r.Node.Core.Log())
	committed, err := r.committed(ctx, queues)
	if err != nil {
		return err
	}
	commitErr := r.commit(ctx, queues, committed, func(k ledger.Key, offset core.Offset) (core.Offset, bool) {
		clamped, known := ends.Clamp(ctx, k.Stream, offset)
		return clamped, known && clamped < offset
	})
	return cmp.Or(commitErr, ends.ErrIfLed(r.Node.Core)) // package position corrects the offsets of unavailable queues
}
