package rocketmq

import (
	"maps"
	"slices"

	"trine/internal/core"
	codec "trine/internal/core/wire"
	"trine/internal/front/position"
	"trine/internal/protocol/rocketmq/interop"
)

// The node that takes over a broker's transactions resumes from two offsets of halfGroup: the oldest open half message,
// and the first op that can refer to that message or a later one. A transaction can stay open for days, so the first
// of them also carries an openSnapshot, which lets the node skip everything that has ended since.

const (
	snapshotHeader  = "trine.open"
	snapshotOpenMax = 1 << 17 // with more open transactions, only the offsets are stored
	saveInterval    = core.Second
	// snapshotReadBytes is the size of a read for the half messages of a snapshot, which can be far apart.
	snapshotReadBytes = 16 << 10
)

// openSnapshot lists the transactions below nextHalf that no op below nextOp has ended.
type openSnapshot struct {
	disk             core.DiskID // of the node that wrote it; it identifies the cluster
	logs             transactionLogs
	nextHalf, nextOp core.Offset
	open             []uint64    // offsets, in ascending order
	opsRead          core.Offset // no op from here on has affected it; 0 before release 0.12.0
}

// transactionLogs identifies the logs of a half topic and its op topic within a cluster.
type transactionLogs struct {
	half, op               core.StreamID
	halfHistory, opHistory core.Revision
}

func (s *openSnapshot) fields(c *codec.Coder) {
	codec.Name(c, 1, &s.disk)
	codec.Uint(c, 2, &s.logs.half)
	codec.Uint(c, 3, &s.logs.op)
	codec.Int(c, 4, &s.logs.halfHistory)
	codec.Int(c, 5, &s.logs.opHistory)
	codec.Int(c, 6, &s.nextHalf)
	codec.Int(c, 7, &s.nextOp)
	codec.Uints(c, 8, &s.open)
	codec.Int(c, 9, &s.opsRead)
}

// skipEnded returns the first offset from the given one on whose transaction may be open.
func (s *openSnapshot) skipEnded(from core.Offset) core.Offset {
	if i, _ := slices.BinarySearch(s.open, uint64(from)); i < len(s.open) {
		return core.Offset(s.open[i])
	}
	return max(from, s.nextHalf)
}

// logs returns the zero value if either log is missing. The caller holds t.mu.
func (h *halves) logs() transactionLogs {
	if h.op == nil {
		return transactionLogs{}
	}
	half, op := h.half.Stream.Load(), h.op.Stream.Load()
	if half == nil || op == nil {
		return transactionLogs{}
	}
	return transactionLogs{half.ID, op.ID, h.history.Revision, h.opHistory.Revision}
}

// loadSnapshot returns the snapshot that this cluster has stored for a half topic, or the zero value. One that comes
// from a backup or a primary cluster may be ahead of the logs.
func (t *transactions) loadSnapshot(h *halves) (s openSnapshot) {
	o := &t.f.offsets
	o.mu.Lock()
	encoded := o.snapshots[string(appendPlace(nil, h.half))]
	o.mu.Unlock()
	err := codec.Decode(encoded, s.fields)
	wroteIt := func(n core.NodeInfo) bool { return n.Disk == s.disk || slices.Contains(n.Former, s.disk) }
	if err != nil || !slices.ContainsFunc(t.f.core.Cluster().Nodes(), wroteIt) {
		return openSnapshot{}
	}
	return s
}

// carryOver passes s to done. If the logs still have every record that s reflects, it first moves s to their current
// histories. An unclean shutdown begins a new history, although it usually loses nothing.
func (t *transactions) carryOver(s openSnapshot, half, op *core.Stream, done func(openSnapshot)) {
	if half == nil || op == nil || s.logs.half != half.ID || s.logs.op != op.ID || s.opsRead == 0 {
		done(s)
		return
	}
	move := func(log *core.Stream, end core.Offset, history *core.Revision, next func()) {
		position.Resolve(t.f.core.Log(), log, end, log.EpochOfHistory(*history), func(kept core.Offset, err error) {
			if err == nil && kept == end {
				*history = log.History().Revision
			}
			next()
		})
	}
	move(half, s.nextHalf, &s.logs.halfHistory, func() {
		move(op, s.opsRead, &s.logs.opHistory, func() { done(s) })
	})
}

// setSnapshot keeps the snapshot of a record of halfGroup. The caller holds o.mu.
func (o *offsets) setSnapshot(place string, r *core.Record) {
	delete(o.snapshots, place)
	for _, header := range r.Headers {
		if header.Key == snapshotHeader {
			o.snapshots[place] = slices.Clone(header.Value)
		}
	}
}

// unmatchedOp returns the first op that can refer to a half message which has not been read yet.
func (h *halves) unmatchedOp() core.Offset {
	if len(h.done) > 0 {
		return h.doneFrom
	}
	return h.nextOp
}

// save stores the position if that is due. It waits for one new record per open transaction, so the cost of snapshots
// per record is constant.
func (t *transactions) save(h *halves, now core.Now) {
	t.mu.Lock()
	if h.op == nil || h.nextHalf < h.resumed.nextHalf || h.unsaved < max(len(h.open), 1) || now.Mono < h.saveAt {
		t.mu.Unlock()
		return
	}
	h.unsaved, h.saveAt = 0, now.Mono+saveInterval
	s := openSnapshot{logs: h.logs(), nextHalf: h.nextHalf, nextOp: h.unmatchedOp(), opsRead: max(h.nextOp, h.resumed.opsRead)}
	firstHalf, firstOp := s.nextHalf, s.nextOp
	for at, o := range h.open {
		firstHalf, firstOp = min(firstHalf, at), min(firstOp, o.opsFrom)
		s.open = append(s.open, uint64(at))
	}
	op := offsetRecordIn(h.opHistory, []byte(halfGroup), h.op, firstOp)
	half := offsetRecordIn(h.history, []byte(halfGroup), h.half, firstHalf)
	t.mu.Unlock()

	if len(s.open) > 0 && len(s.open) <= snapshotOpenMax && t.f.core.Cluster().Version() >= core.CompactStateVersion {
		s.disk = t.f.core.Self().Disk
		slices.Sort(s.open)
		half.Headers = append(half.Headers, core.Header{Key: snapshotHeader, Value: codec.Append(nil, s.fields)})
	}
	t.f.offsets.append(core.Append{Records: []core.Record{op, half}})
}

// dropOpsBelow forgets the ops whose half messages retention has deleted before they were read.
func (h *halves) dropOpsBelow(start core.Offset) {
	maps.DeleteFunc(h.done, func(at core.Offset, _ interop.Op) bool { return at < start })
}
