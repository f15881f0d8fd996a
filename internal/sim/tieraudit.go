package sim

import (
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
	fields "trine/internal/core/wire"
)

// tieredLog is a tiered stream under test.
type tieredLog struct {
	*subject
	expires bool // retention or trims delete its oldest records
	unclean bool // an election can replace committed records
	removed bool

	newest  shard.Digest           // of the replica that has applied the most so far
	batches map[core.Offset]uint32 // the checksums of those that were read, by base offset
}

// tierAudit checks the bucket and the readers against the manifests.
type tierAudit struct {
	w    *World
	logs []*tieredLog
	stop bool

	// The simulated delay of deletions is shorter than an upload can take. An object that arrives after its manifest was
	// discarded may therefore miss the last sweep of its directory.
	discarded, late map[string]bool
}

func (a *tierAudit) appended(entries []core.Entry) {
	for i := range entries {
		var u core.ManifestUpdate
		if entries[i].Kind == core.EntryTier && fields.Decode(entries[i].Data, u.Fields) == nil && u.Op == core.ManifestDiscard {
			a.discarded[u.Directory] = true
		}
	}
}

func (a *tierAudit) stored(key string) { a.late[key] = a.discarded[path.Dir(key)] }

// observe records the manifests that a node has applied, and checks that its replicas continue them.
func (a *tierAudit) observe(n *Node) {
	for _, d := range n.sh.Digests() {
		for _, l := range a.logs {
			if l.id != d.Stream || l.unclean {
				continue
			}
			if m := d.Manifest; d.Leads && m.HasObjects() && d.DiskStart > m.End && !l.expires {
				l.broken(Unstored, "the leader's disk begins at %d, but its objects end at %d", d.DiskStart, m.End)
			}
			if d.Done > l.newest.Done {
				l.newest = d
			}
		}
	}
}

func (a *tierAudit) observeAll() {
	for _, n := range a.w.Nodes {
		if n.up {
			a.observe(n)
		}
	}
}

// deleting checks an object that is about to be deleted.
func (a *tierAudit) deleting(key string) {
	a.observeAll()
	a.w.Fired[objectDeleted]++
	for _, l := range a.logs {
		if keys, _ := a.w.tiering.listed(l.newest.Manifest); !l.removed && slices.Contains(keys, key) {
			l.broken(DeletedListed, "%s is deleted", key)
		}
	}
}

// watch checks regularly that the objects of the newest manifests exist.
func (a *tierAudit) watch() {
	a.observeAll()
	for _, l := range a.logs {
		if !l.removed {
			a.checkObjects(l, l.newest.Manifest)
		}
	}
	if !a.stop {
		a.w.After(400*core.Millisecond, a.watch)
	}
}

// checkObjects requires that a manifest's objects exist, and cover all offsets from its start to its end.
func (a *tierAudit) checkObjects(l *tieredLog, m *core.Manifest) (keys []string) {
	if !m.HasObjects() {
		return nil
	}
	keys, data := a.w.tiering.listed(m)
	for _, key := range keys {
		if a.w.tiering.objects[key] == nil {
			l.broken(Unstored, "%s is listed, but not in the bucket", key)
		}
	}
	next := m.Start
	for i, o := range data {
		if o.Base > next || i > 0 && o.Base != next {
			l.broken(Unstored, "an object begins at %d instead of %d", o.Base, next)
		}
		next = o.Next
	}
	if next != m.End {
		l.broken(Unstored, "the objects end at %d instead of %d", next, m.End)
	}
	if m.Objects[0].Listed > 0 {
		a.w.Fired[objectsIndexed]++
	}
	return keys
}

// checkAnswer requires that batches continue at from without a gap, and equal those that were read before. It returns
// the offset at which the reader continues.
func (l *tieredLog) checkAnswer(n *Node, from core.Offset, a *core.ReadAnswer) core.Offset {
	if core.KindOf(a.Err) == core.OutOfRange && from < a.Start {
		if !l.expires {
			l.broken(Lost, "node %d: the stream begins at %d", n.ID, a.Start)
		}
		return a.Start
	}
	if a.Err == nil && len(a.Batches) == 0 && from < a.Committed && !l.expires {
		l.broken(Lost, "node %d: nothing is read at %d of %d", n.ID, from, a.Committed)
	}
	for i, b := range a.Batches {
		h, err := record.Check(b)
		if err != nil || h.Next() <= from || h.Base > from && (i > 0 || !l.expires) {
			l.broken(Lost, "node %d: offsets %d to %d are read instead of %d: %v", n.ID, h.Base, h.Last(), from, err)
		}
		sum := crc32.ChecksumIEEE(b)
		if before, seen := l.batches[h.Base]; seen && before != sum {
			l.broken(Differs, "node %d: the batch at %d has changed", n.ID, h.Base)
		}
		l.batches[h.Base], from = sum, h.Next()
	}
	return from
}

// replay reads a stream again and again through a node, while everything may fail.
func (a *tierAudit) replay(l *tieredLog, n *Node) {
	from, reading := core.Offset(0), 0
	var next func()
	next = func() {
		if a.stop {
			return
		}
		if run := n.run; n.runs() && reading != run {
			reading = run
			read := &core.Read{Parts: []core.ReadPart{{Stream: l.id, From: from, BytesMax: 1 + a.w.rng.IntN(6<<10)}}, Copy: a.w.chance(70)}
			n.Ask(&request.Read{Args: read, Done: func(answers []core.ReadAnswer) {
				if reading = 0; l.unclean {
					clear(l.batches)
				}
				if from = l.checkAnswer(n, from, &answers[0]); from >= answers[0].Committed && from > 0 {
					from = core.Offset(a.w.rng.Int64N(int64(from)))
				}
			}})
		}
		a.w.After(a.w.between(10*core.Millisecond, 60*core.Millisecond), next)
	}
	next()
}

// readAll reads a whole stream through a node's own replica, after the faults have ended.
func (a *tierAudit) readAll(l *tieredLog, n *Node) {
	for from := core.Offset(0); len(l.faulty) == 0; {
		var answer *core.ReadAnswer
		n.Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: l.id, From: from, BytesMax: 1 << 20}}, Copy: true},
			Done: func(answers []core.ReadAnswer) { answer = &answers[0] }})
		if !a.w.Until(20*core.Second, func() bool { return answer != nil }) {
			l.broken(Silent, "node %d does not answer a read at %d", n.ID, from)
			return
		}
		next := l.checkAnswer(n, from, answer)
		if next == from {
			if answer.Err != nil || from < answer.Committed {
				l.broken(Refused, "node %d: read at %d of %d: %v", n.ID, from, answer.Committed, answer.Err)
			}
			return
		}
		from = next
	}
}

// leaderDigest returns the state of a stream on its leader.
func (a *tierAudit) leaderDigest(l *tieredLog) (shard.Digest, bool) {
	if n := a.w.leaderOf(l.subject); n != nil {
		for _, d := range n.sh.Digests() {
			if d.Stream == l.id && d.Leads {
				return d, true
			}
		}
	}
	return shard.Digest{}, false
}

// unsettled says why the bucket does not equal the manifests yet, or returns "".
func (a *tierAudit) unsettled() string {
	b := a.w.tiering
	for _, l := range a.logs {
		d, led := a.leaderDigest(l)
		if !led && !l.removed {
			return l.name + " has no leader"
		}
		m := d.Manifest
		if !l.removed && l.keep.Tier.Upload && d.DiskStart < d.Next && (m == nil || m.End < d.Next) {
			return fmt.Sprintf("%s is not uploaded up to %d: %+v, %+v", l.name, d.Next, a.w.Nodes[0].Streams[l.name].Keep, m)
		}
		listed, _ := b.listed(m)
		for _, key := range b.keys("") {
			own := strings.Contains(key, fmt.Sprintf("/%d/", l.id)) && (!l.unclean || m != nil && path.Dir(key) == m.Directory)
			if own && !a.late[key] && !slices.Contains(listed, key) {
				return fmt.Sprintf("%s does not list %s", l.name, key)
			}
		}
	}
	return ""
}
