package transaction

import (
	"slices"

	"trine/internal/core"
	codec "trine/internal/core/wire"
	"trine/internal/front/position"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/topology"
)

// A checkpoint consists of two offsets of offsets.TransactionReader: the oldest open half message, and the first op that can
// refer to that message or a later one. A transaction can stay open for days, so the first offset also carries a snapshot,
// which lets the next checker skip everything that has ended since.
const (
	checkpointInterval = core.Second
	snapshotOpenMax    = 1 << 17 // with more open transactions, only the offsets are stored
	// snapshotReadBytes is the size of a read for the half messages of a snapshot, which can be far apart.
	snapshotReadBytes = 16 << 10
)

// snapshot lists the transactions below nextHalf that no op below nextOp has ended.
type snapshot struct {
	disk             core.DiskID // of the node that wrote it; it identifies the cluster
	logs             logIdentity
	nextHalf, nextOp core.Offset
	open             []uint64    // offsets, in ascending order
	opsRead          core.Offset // no op from here on has affected it; 0 before release 0.12.0
}

// logIdentity identifies the logs of a half topic and its op topic within a cluster.
type logIdentity struct {
	half, op               core.StreamID
	halfHistory, opHistory core.Revision
}

func (s *snapshot) fields(c *codec.Coder) {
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
func (s *snapshot) skipEnded(from core.Offset) core.Offset {
	if i, _ := slices.BinarySearch(s.open, uint64(from)); i < len(s.open) {
		return core.Offset(s.open[i])
	}
	return max(from, s.nextHalf)
}

// ended reports whether the transaction at an offset had ended when the snapshot was taken.
func (s *snapshot) ended(half core.Offset) bool { return s.skipEnded(half) != half }

// logs returns the zero value if either log is missing. The caller holds Service.mu.
func (c *checker) logs() logIdentity {
	if c.opQueue == nil {
		return logIdentity{}
	}
	half, op := c.halfQueue.Stream.Load(), c.opQueue.Stream.Load()
	if half == nil || op == nil {
		return logIdentity{}
	}
	return logIdentity{half.ID, op.ID, c.halfHistory.Revision, c.opHistory.Revision}
}

// saveCheckpoint stores a checkpoint if one is due. It waits for one new message per open transaction, so the cost of snapshots
// per message is constant.
func (s *Service) saveCheckpoint(c *checker, now core.Now) {
	s.mu.Lock()
	if c.opQueue == nil || c.nextHalf < c.restored.nextHalf || c.unsaved < max(len(c.open), 1) || now.Mono < c.nextSave {
		s.mu.Unlock()
		return
	}
	c.unsaved, c.nextSave = 0, now.Mono+checkpointInterval
	snap := snapshot{logs: c.logs(), nextHalf: c.nextHalf, nextOp: c.firstUnmatchedOp(), opsRead: max(c.nextOp, c.restored.opsRead)}
	firstHalf, firstOp := c.firstNeeded()
	for at := range c.open {
		snap.open = append(snap.open, uint64(at))
	}
	op := offsets.RecordIn(c.opHistory, []byte(offsets.TransactionReader), c.opQueue, firstOp)
	half := offsets.RecordIn(c.halfHistory, []byte(offsets.TransactionReader), c.halfQueue, firstHalf)
	s.mu.Unlock()
	if len(snap.open) > 0 && len(snap.open) <= snapshotOpenMax {
		snap.disk = s.Node.Core.Self().Disk
		slices.Sort(snap.open)
		half.Headers = append(half.Headers, core.Header{Key: offsets.SnapshotHeader, Value: codec.Append(nil, snap.fields)})
	}
	s.Offsets.Append([]core.Record{op, half})
}

// loadCheckpoint loads the broker's checkpoint, and starts a new checker from it. It retries until the checker is removed.
func (s *Service) loadCheckpoint(c *checker) {
	retry := func(core.Now) {
		s.mu.Lock()
		active := s.checkers[c.broker] == c
		s.mu.Unlock()
		if active {
			s.loadCheckpoint(c)
		}
	}
	load := func(q *topology.Queue, then func(core.Offset)) {
		s.Offsets.Resolve(offsets.TransactionReader, q, func(at core.Offset, _ bool, err error) {
			if err != nil {
				s.Node.After(retryDelay, retry)
				return
			}
			then(at)
		})
	}
	s.Offsets.Sync(func(err error) {
		switch opQueue := s.Store.Queue(topology.OpTopic, c.broker, 0); {
		case err != nil:
			s.Node.After(retryDelay, retry)
		case opQueue == nil:
			load(c.halfQueue, func(half core.Offset) { s.start(c, half, nil, 0, snapshot{}) })
		default:
			s.mu.Lock()
			c.opHistory = opQueue.Stream.Load().History()
			s.mu.Unlock()
			load(opQueue, func(op core.Offset) { // in this order, a concurrent checkpoint cannot make the checker skip ops
				load(c.halfQueue, func(half core.Offset) {
					s.loadSnapshot(c.halfQueue, opQueue, func(snap snapshot) { s.start(c, half, opQueue, op, snap) })
				})
			})
		}
	})
}

// loadSnapshot passes the stored snapshot to done, or the zero value. It ignores one from a backup or a primary cluster, which
// may be ahead of the logs. If the logs still have every record that the snapshot reflects, it moves the snapshot to their
// current histories. An unclean shutdown begins a new history, although it usually loses nothing.
func (s *Service) loadSnapshot(halfQueue, opQueue *topology.Queue, done func(snapshot)) {
	var snap snapshot
	err := codec.Decode(s.Offsets.Snapshot(halfQueue), snap.fields)
	wroteIt := func(n core.NodeInfo) bool { return n.Disk == snap.disk || slices.Contains(n.Former, snap.disk) }
	if err != nil || !slices.ContainsFunc(s.Node.Cluster().Nodes(), wroteIt) {
		snap = snapshot{}
	}
	half, op := halfQueue.Stream.Load(), opQueue.Stream.Load()
	if half == nil || op == nil || snap.logs.half != half.ID || snap.logs.op != op.ID || snap.opsRead == 0 {
		done(snap)
		return
	}
	carryOver := func(log *core.Stream, end core.Offset, history *core.Revision, next func()) {
		position.Resolve(s.Node.Core.Log(), log, end, log.EpochOfHistory(*history), func(kept core.Offset, err error) {
			if err == nil && kept == end {
				*history = log.History().Revision
			}
			next()
		})
	}
	carryOver(half, snap.nextHalf, &snap.logs.halfHistory, func() {
		carryOver(op, snap.opsRead, &snap.logs.opHistory, func() { done(snap) })
	})
}

// start follows the half topic, and the op topic if there is one, from a checkpoint.
func (s *Service) start(c *checker, half core.Offset, opQueue *topology.Queue, op core.Offset, snap snapshot) {
	s.mu.Lock()
	c.nextHalf, c.nextOp, c.restoredOp, c.opQueue = half, op, op, opQueue
	if len(snap.open) > 0 && snap.logs == c.logs() {
		c.restored, c.nextOp = snap, snap.nextOp
	}
	s.mu.Unlock()
	s.follow(c, c.halfQueue, &c.nextHalf, c.applyHalf)
	if opQueue != nil {
		s.follow(c, opQueue, &c.nextOp, c.applyOp)
	}
}
