package sim

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
	"trine/internal/service/tier"
)

// The rules of RunMoves:
//
//   - The records within the local retention are on as many disks as the log has replicas, except for a replaced disk.
//   - Unless other faults force an election, the leader reads those records from its disk, and not from the bucket.
//   - No disk gets full, and no write is refused for lack of space, because the clients alone would not fill a disk.
//   - In the end, every replica reads those records from its own disk, nothing that was acknowledged is missing,
//     no other node keeps their data, and the status is OK.

// movedLog is a log whose replicas move.
type movedLog struct {
	*subject
	stored   core.Offset // the records below were written before the first move
	written  int
	manifest *core.Manifest       // the newest one that a replica has applied
	applied  core.Index           // by that replica
	complete map[core.DiskID]bool // the disks that have the stored records within the local retention
}

// local returns the first offset within the local retention.
func (l *movedLog) local() core.Offset {
	if l.manifest == nil {
		return 0
	}
	return l.manifest.Local
}

// recentKeys returns the keys of those objects whose records stay within the local retention throughout a run.
func (l *movedLog) recentKeys(objects []core.TierObject) (keys []string) {
	for _, o := range objects {
		if o.Base > l.stored*2/3 {
			keys = append(keys, tier.Key(l.manifest.Directory, &o))
		}
	}
	return keys
}

// moveWrite receives the outcome of one write.
type moveWrite struct {
	run   *moveRun
	log   *movedLog
	value string
}

// Appended implements the callback of core.Append.
func (x *moveWrite) Appended(_ uint64, _ core.Appended, err error) {
	if err == nil {
		x.log.acked[x.value] = true
	} else if core.KindOf(err) == core.Full && x.run.w.now > x.run.fullUntil {
		x.log.broken(Crowded, "%s is refused: %v", x.value, err)
	}
}

func (m *moveRun) write(l *movedLog, n *Node, value string, padding int) string {
	l.sent[value] = true
	n.Ask(&request.Append{Appends: []core.Append{{Stream: l.id, To: &moveWrite{m, l, value},
		Records: []core.Record{{Stamp: -1, Key: make([]byte, padding), Value: []byte(value)}}}}})
	return value
}

func (m *moveRun) keepWriting() {
	l, n := m.logs[m.w.rng.IntN(len(m.logs))], m.w.Nodes[m.w.rng.IntN(len(m.w.Nodes))]
	if m.stop {
		return
	}
	if n.runs() && n.Member {
		l.written++
		m.write(l, n, fmt.Sprintf("%d.%d.%06d", n.ID, n.run, l.written), 0)
	}
	m.w.After(200*core.Millisecond, m.keepWriting)
}

// watch checks the disks regularly. A node that is down keeps what it had.
func (m *moveRun) watch() {
	if m.stop || len(m.broken) > 0 {
		return
	}
	for _, n := range m.w.Nodes {
		if m.observeNode(n); n.up && n.j.NearlyFull() && m.w.now > m.fullUntil {
			m.fail(Crowded, "the disk of node %d is full: %+v", n.ID, n.j.Usage(0))
		}
	}
	for _, l := range m.logs {
		if want := l.policy.Copies; len(l.complete) < want-1 || len(l.complete) < want && !m.rebuilding {
			m.fail(Thinned, "%s: the records from offset %d on are on the disks %v, but it has %d replicas", l.name, l.local(), l.complete, want)
		}
	}
	m.w.After(100*core.Millisecond, m.watch)
}

func (m *moveRun) observeNode(n *Node) {
	if !n.up || !n.Member {
		return
	}
	digests := n.sh.Digests()
	for _, l := range m.logs {
		m.observe(l, n, digests)
	}
}

func (m *moveRun) observe(l *movedLog, n *Node, digests []shard.Digest) {
	if l.complete == nil {
		l.complete = map[core.DiskID]bool{}
	}
	delete(l.complete, n.disk)
	for _, d := range digests {
		if d.Stream != l.id {
			continue
		}
		if d.Done > l.applied {
			l.manifest, l.applied = d.Manifest, d.Done
		}
		switch {
		case d.DiskStart <= l.local() && d.Next > l.stored*2/3: // after a restart, it has yet to apply its last records
			l.complete[n.disk] = true
		case d.DiskStart > l.local() && d.Leads && m.quiet && !m.leaderFailed():
			m.fail(Thinned, "%s: node %d leads, but lacks the records from offset %d to %d", l.name, n.ID, l.local(), d.DiskStart)
		case d.DiskStart > l.local():
			m.w.Fired[replicaPartial]++
		}
	}
}

// leaderFailed reports whether a fault of the run may have forced a partial replica to lead.
func (m *moveRun) leaderFailed() bool { return m.w.Fired[targetRestarted] > 0 }

// finish reads each log through its leader, and from every disk.
func (m *moveRun) finish() {
	m.stop, m.w.tiering.forbidden = true, nil
	m.w.Run(2 * core.Second)
	for _, l := range m.logs {
		l.check()
	}
	if !m.await(moveTime, m.settled) { // rebalancing may have begun
		m.fail(Stuck, "the moves do not end: %+v", m.unsettled())
	}
	for _, l := range m.logs {
		for _, member := range m.w.Nodes[0].Streams[l.name].Members {
			m.readDisk(l, m.w.Nodes[member.Node-1])
		}
	}
	for _, n := range m.w.Nodes {
		m.w.check(n)
	}
	if !m.await(moveTime, func() bool { return m.leftover() == "" }) {
		m.fail(Crowded, "%s", m.leftover())
	}
	m.awaitStatusOK(3*moveTime, "after the moves")
}

// leftover describes data of a log on a node that has no replica of it, or returns "".
func (m *moveRun) leftover() string {
	for _, n := range m.w.Nodes {
		for _, l := range m.logs {
			member := slices.ContainsFunc(n.Streams[l.name].Members, func(o core.Member) bool { return o.Node == n.ID })
			if stored := n.j.Usage(l.id).Streams; !member && len(stored) > 0 {
				return fmt.Sprintf("node %d keeps %+v of %s", n.ID, stored, l.name)
			}
		}
	}
	return ""
}

// readDisk requires that a replica has the stored records within the local retention, without a gap.
func (m *moveRun) readDisk(l *movedLog, n *Node) {
	m.observe(l, n, n.sh.Digests())
	for from := l.local(); from < l.stored; {
		var a *core.ReadAnswer
		read := &core.Read{Parts: []core.ReadPart{{Stream: l.id, From: from, BytesMax: 1 << 20}}, Copy: true, Here: true}
		n.push(shard.Event{Kind: shard.Asked, Ask: &request.Read{Args: read, Done: func(as []core.ReadAnswer) { a = &as[0] }}})
		if !m.w.Until(5*core.Second, func() bool { return a != nil }) || len(a.Batches) == 0 {
			l.broken(Thinned, "node %d does not read offset %d from its disk: %+v", n.ID, from, a)
			return
		}
		for _, b := range a.Batches {
			h, err := record.Check(b)
			if err != nil || h.Base != from {
				l.broken(Lost, "node %d reads offset %d instead of %d from its disk: %v", n.ID, h.Base, from, err)
				return
			}
			from = h.Next()
		}
	}
}
