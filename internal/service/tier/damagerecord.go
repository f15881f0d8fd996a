package tier

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// damageKey is the metadata document with the damageRecord. Backups and standby links omit it.
const damageKey = "cluster/tier-damage"

// damageRecord is what the nodes have found out about the bucket, so that it outlives their processes. Every node
// checks and reports its objects. The first node that can read one again removes it.
type damageRecord struct {
	objects []damaged
	// markerRestored is when the marker was last found after it had been missing, or 0 if that was long ago. Objects
	// may have been lost with it, so each leader checks its streams.
	markerRestored core.Stamp
}

func (r *damageRecord) fields(c *wire.Coder) {
	wire.List(c, 1, &r.objects, (*damaged).fields)
	wire.Int(c, 2, &r.markerRestored)
}

func (d *damaged) fields(c *wire.Coder) {
	object := &d.at.object
	wire.Name(c, 1, &d.at.stream)
	c.Text(2, &d.at.directory)
	if wire.Value(c, 3, &object, (*core.TierObject).Fields); c.Reading() && object != nil {
		d.at.object = *object
	}
	wire.Value(c, 4, &d.block, (*block).fields)
	c.Text(5, &d.reason)
	c.Flag(6, &d.lost)
}

func (r *damageRecord) has(id uint64) bool {
	return slices.ContainsFunc(r.objects, func(d damaged) bool { return d.at.object.ID == id })
}

// recordState is a node's copy of the damageRecord.
type recordState struct {
	damageRecord
	revision core.Revision
	writing  bool
	restored core.Stamp // a value for markerRestored that is yet to be written, or 0
}

// readDamageRecord merges the current record into this node's list.
func (k *keeper) readDamageRecord() {
	r, l := &k.record, &k.damage
	doc, found := k.node.Get(damageKey)
	if !found {
		doc.Revision = core.NoRevision
	}
	if doc.Revision == r.revision {
		return
	}
	if r.damageRecord, r.revision = (damageRecord{}), doc.Revision; wire.Decode(doc.Value, r.fields) != nil {
		r.damageRecord = damageRecord{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.resolved = slices.DeleteFunc(l.resolved, func(id uint64) bool { return !r.has(id) })
	// The bucket may refuse an object to this node alone, so another node's success does not end that.
	l.objects = slices.DeleteFunc(l.objects, func(d damaged) bool { return d.recorded && (d.lost || d.adopted) && !r.has(d.at.object.ID) })
	for _, d := range r.objects {
		if i := l.index(d.at.object.ID); i >= 0 {
			l.objects[i].recorded = true
		} else if len(l.objects) < damageMax && !slices.Contains(l.resolved, d.at.object.ID) {
			d.confirmed, d.recorded, d.adopted = true, true, true
			l.objects = append(l.objects, d)
		}
	}
}

// writeDamageRecord stores what this node has found since the last call. After a failure, the next call tries again.
func (k *keeper) writeDamageRecord() {
	r, l := &k.record, &k.damage
	if r.writing || !k.bucket.ready() { // the objects may be intact in the right bucket
		return
	}
	next := damageRecord{markerRestored: max(r.markerRestored, r.restored)}
	if int64(k.runtime.Now().Wall-next.markerRestored) > milliseconds(fullSweepInterval) {
		next.markerRestored = 0
	}
	l.mu.Lock()
	next.objects = slices.DeleteFunc(slices.Clone(r.objects), func(d damaged) bool { return slices.Contains(l.resolved, d.at.object.ID) })
	l.resolved = slices.DeleteFunc(l.resolved, func(id uint64) bool { return !r.has(id) })
	changed := len(next.objects) != len(r.objects) || next.markerRestored != r.markerRestored
	for _, d := range l.objects {
		if d.confirmed && !d.recorded && len(next.objects) < damageMax && !next.has(d.at.object.ID) {
			next.objects, changed = append(next.objects, d), true
		}
	}
	l.mu.Unlock()
	if !changed {
		return
	}
	change := core.Change{Key: damageKey, Expect: r.revision, NoWait: true}
	if len(next.objects) > 0 || next.markerRestored != 0 {
		change.Value = wire.Append(nil, next.fields)
	}
	r.writing = true
	k.node.Put([]core.Change{change}, func(core.Revision, error) { k.after(0, func() { r.writing = false }) })
}
