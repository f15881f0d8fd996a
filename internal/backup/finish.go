package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/front/reconcile"
	"trine/internal/service/operation"
	"trine/internal/util/english"
)

// finish completes the staged streams and commits the restore.
func (r *restoring) finish(ctx context.Context, c *archive.Contents) (*Restored, error) {
	done := &Restored{Notes: []string{}, Lacks: []string{}}
	gone := map[uint32]bool{}
	kept := *c
	kept.Streams = nil
	for _, h := range c.Streams {
		st := r.streams[h.Number]
		if gone[h.Number] = h.Gone; h.Gone || st == nil {
			continue
		}
		named := h
		named.Name = st.to
		kept.Streams = append(kept.Streams, named)
		if st.merged {
			continue
		}
		if err := r.restoreTracking(ctx, st, h.Lacks == ""); err != nil {
			return nil, err
		}
		if err := r.restoreDeadLetters(ctx, st); err != nil {
			return nil, err
		}
		if st.Queue == nil && h.Start > 0 {
			if _, err := await(ctx, func(done func(core.Offset, error)) {
				r.s.c.Log().Trim(core.Trim{Stream: st.id, Before: min(h.Start, st.next)}, done)
			}); err != nil {
				return nil, err
			}
		}
	}
	if err := r.restoreQueueStates(ctx, c.Streams); err != nil {
		return nil, err
	}
	done.Contents, done.Lacks = Summarize(&kept), append(done.Lacks, Lacks(&kept)...)
	for _, s := range done.Contents {
		done.Messages += s.Messages
	}
	r.order = slices.DeleteFunc(r.order, func(st *staged) bool { return gone[st.Number] })
	selected, err := r.s.checkIndex(&r.wish, c)
	if err == nil && r.wish.Confirm != "" {
		var plan operation.Plan
		plan.Add(r.s.describeRestore(ctx, &r.wish, selected)...)
		err = plan.Check(r.wish.Confirm)
	}
	if err != nil {
		return nil, err
	}
	if err := r.commit(ctx, done); err != nil {
		return nil, err
	}
	r.notes(done)
	_ = r.s.sync(ctx) // the restore has succeeded; at worst, the notes refer to the previous modes
	done.Notes = append(done.Notes, r.modeNotes()...)
	done.Notes = append(done.Notes, r.wish.Unmatched(Summarize(c))...)
	return done, nil
}

// changes returns the one catalog change that makes the restore visible, and notes for the operator. Bindings refer
// to new exchanges by the given revision; exact reports whether any does, so that the change must get that revision.
func (r *restoring) changes(revision core.Revision) (cs []core.Change, notes []string, exact bool) {
	d := &documents{restoring: r, revision: revision, ids: map[core.StreamID]core.StreamID{},
		topics: map[string]kafkaTopic{}, exchanges: map[string]bool{}, numbers: r.numbers()}
	for _, st := range r.order {
		d.ids[st.ID] = st.id
	}
	docs := d.convert() // first: the others use what it finds
	cs = slices.Concat(r.adopt(), docs, d.missingHosts(), d.bindings(), d.pendingOffsets())
	return cs, append(d.notes, r.shareNotes(cs)...), d.exact
}

// adopt gives the changes that put staged streams in the places of what has their names.
func (r *restoring) adopt() (cs []core.Change) {
	removed := map[core.StreamID]bool{}
	remove := func(old []*core.Stream) {
		for _, s := range old {
			if !removed[s.ID] {
				removed[s.ID] = true
				cs = append(cs, core.Change{Stream: s.Name, IfID: s.ID})
			}
		}
	}
	for _, st := range r.order {
		if st.merged {
			continue
		}
		t := owner(st.to)
		switch s := r.s.c.Streams().Lookup(st.to); {
		case !t.internal() && !r.wish.Force: // what came meanwhile is in the way
		case t.prefix() != "\x00":
			remove(r.s.streamsOf(t))
		case s != nil:
			remove([]*core.Stream{s})
		}
	}
	for _, st := range r.order {
		if st.merged {
			continue
		}
		labels := reconcile.Restored(&core.Definition{Policy: st.Policy, Labels: r.here.Labels(st.Labels)})
		a := core.Alteration{Keep: &st.Keep, Queue: st.Queue, Labels: labels}
		if st.Queue == nil && r.s.c.Cluster().Version() >= core.SafeDefaultsVersion {
			a.RestoredAt = r.s.stamp()
		}
		if !st.Policy.Raft() && st.Policy.MinInSync > 1 || st.Policy.MinZones > 0 {
			a.Policy = &st.Policy
		}
		if n := r.back[groupOf(st.Name)]; n != 0 {
			a.At, a.Policy = []core.NodeID{n}, &st.Policy // without the policy, At would reduce the queue to one replica
		}
		cs = append(cs, core.Change{Stream: r.temporaryName(st), IfID: st.id, To: st.to, Alter: &a})
	}
	return cs
}

// replicatedWrites describes the writes that are subject to a minimum number of in-sync replicas or zones.
const replicatedWrites = "writes (except Kafka writes with acks=0 or acks=1)"

// notes says what will not work as it did in the cluster that was backed up.
func (r *restoring) notes(done *Restored) {
	short, zones := map[string]bool{}, core.LayoutOf(r.s.c.Cluster().Nodes()).Zones()
	for _, st := range r.order {
		if n := st.Policy.MinZones; n > zones && !short[owner(st.to).String()] {
			short[owner(st.to).String()] = true
			done.Notes = append(done.Notes, fmt.Sprintf("%s requires %d zones, but this cluster has %d; %s are rejected "+
				"until you add zones or lower the minimum", owner(st.to), n, zones, replicatedWrites))
		}
		if n := st.Policy.MinInSync; !st.Policy.Raft() && n > len(r.here) && !short[owner(st.to).String()] {
			short[owner(st.to).String()] = true
			done.Notes = append(done.Notes, fmt.Sprintf("%s requires %d in-sync replicas, but this cluster has %s; %s are rejected "+
				"until you add nodes", owner(st.to), n, english.Count(len(r.here), "node"), replicatedWrites))
		}
		if st.Keep.Tier.Upload && !r.s.o.Bucket {
			done.Notes = append(done.Notes, fmt.Sprintf("%s uses tiered storage, but this node has no bucket; all its messages "+
				"stay on the disks until you set --tier-url on every node", owner(st.to)))
		}
	}
	slices.Sort(done.Notes)
	done.Notes = slices.Compact(done.Notes)
}

// renamedKey gives the key of a document that describes a thing with another name.
func renamedKey(key, name string) string { return key[:strings.LastIndexByte(key, '/')+1] + name }
