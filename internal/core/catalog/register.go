package catalog

import (
	"fmt"
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// A run is registered with the run of its disk, and the catalog remembers
// each disk's last one. A disk that was put back from an older copy does not know that one: it has
// forgotten what it acknowledged, and is refused. It comes back as another disk, which counts nowhere,
// votes for nobody, and is filled from others; what only the old one had waits for an operator.

// registering is a Register with numbered fields.
type registering struct {
	core.Peer
	Registration
	addresses []address
	unflushed uint32 // how many streams at the end of Damaged belong to Unflushed
}

type address struct{ name, at string }

func (a *address) fields(w *wire.Coder) {
	w.Text(1, &a.name)
	w.Text(2, &a.at)
}

func (r *registering) fields(w *wire.Coder) {
	wire.Int(w, 1, &r.Node)
	wire.Name(w, 2, &r.Disk)
	wire.Name(w, 3, &r.Incarnation)
	w.Text(4, &r.Rack)
	wire.List(w, 5, &r.addresses, (*address).fields)
	w.Flag(6, &r.Clean)
	w.Flag(7, &r.SameBoot)
	wire.Uints(w, 8, &r.Damaged)
	wire.Int(w, 9, &r.Newest)
	w.Text(10, &r.Release)
	wire.Name(w, 11, &r.Runs.Last)
	wire.Uints(w, 12, &r.Runs.Tried)
	w.Flag(13, &r.Witness)
	wire.Uint(w, 14, &r.unflushed)
	w.Flag(15, &r.Itemized)
}

// RegisterRun returns the command that registers a process, and ends any earlier one of its node. An unknown node joins
// the cluster. An unknown disk replaces the node's disk, provided that the process on that one is fenced.
func RegisterRun(p core.Peer, r Registration) []byte {
	x := registering{Peer: p, Registration: r, unflushed: uint32(len(r.Unflushed))}
	x.Damaged = slices.Concat(r.Damaged, r.Unflushed)
	for _, name := range slices.Sorted(maps.Keys(r.Addresses)) {
		x.addresses = append(x.addresses, address{name, r.Addresses[name]})
	}
	return later(kindRegisterRun, x.fields)
}

func (mb membership) applyRegisterRun(in *reader) Result {
	var x registering
	if !in.fields(x.fields) {
		return in.invalid()
	}
	corrupt := max(0, len(x.Damaged)-int(x.unflushed))
	x.Damaged, x.Unflushed = x.Damaged[:corrupt], x.Damaged[corrupt:]
	if len(x.addresses) > 0 {
		x.Addresses = make(map[string]string, len(x.addresses))
		for _, a := range x.addresses {
			x.Addresses[a.name] = a.at
		}
	}
	was := mb.witnesses
	if res := mb.asWitness(x.Peer, x.Witness); res.Kind != core.OK {
		return res
	}
	res := mb.begins(x.Peer, &x.Registration)
	if res.Kind != core.OK {
		mb.witnesses = was
	} else {
		say := Supporting(x.Peer, x.Newest, x.Release)
		mb.putDocument(&say)
	}
	return res
}

// lastRun gives the run of a disk that was registered last; 0: none is known.
func (c *Catalog) lastRun(d core.DiskID) core.DiskRun {
	if _, known := c.disks[d]; !known {
		return 0
	}
	return c.diskRuns[d]
}

// A disk also begins runs while its node goes on. They stand in a document of each node, which every release keeps.
// No command looks at it: whoever sees it reminds the disk.

// It counts only beside the run with which the disk is registered. The first release registers without one, and its
// nodes forget the runs of their disks: such a node can be upgraded again, and is no older copy then.

// laterRun is a run that a disk began after it was registered.
type laterRun struct {
	diskRun
	registered core.DiskRun
}

func (r *laterRun) fields(w *wire.Coder) {
	r.diskRun.fields(w)
	wire.Name(w, 3, &r.registered)
}

// Running gives the change that says which run a node's disk is in. There is none where the disk is registered
// without its run.
func (c *Catalog) Running(p core.Peer, run core.DiskRun) (ch core.Change, ok bool) {
	r := laterRun{diskRun{p.Disk, run}, c.lastRun(p.Disk)}
	return core.Change{Key: runKey(p.Node), Value: wire.Append(nil, r.fields), Expect: core.AnyRevision}, r.registered != 0
}

func runKey(id core.NodeID) string { return fmt.Sprint(supportPrefix, id, "/run") }

// runOf gives the last run of a node's disk that is known at all.
func (c *Catalog) runOf(n *node) core.DiskRun {
	last := c.lastRun(n.Disk)
	var r laterRun
	if d, ok := c.documents.Get(runKey(n.Node)); ok && wire.Decode(d.Value, r.fields) == nil && r.disk == n.Disk &&
		r.registered == last && last != 0 {
		return r.run
	}
	return last
}

// diskRun is one disk's last run, in a checkpoint.
type diskRun struct {
	disk core.DiskID
	run  core.DiskRun
}

func (r *diskRun) fields(w *wire.Coder) {
	wire.Name(w, 1, &r.disk)
	wire.Name(w, 2, &r.run)
}

// runFields are the disks' last runs, in the order of the disks.
func (cp checkpoint) runFields(w *wire.Coder) {
	var rs []diskRun
	if !w.Reading() {
		for _, d := range slices.Sorted(maps.Keys(cp.diskRuns)) {
			if r := cp.lastRun(d); r != 0 {
				rs = append(rs, diskRun{d, r})
			}
		}
	}
	wire.List(w, 2, &rs, (*diskRun).fields)
	for _, r := range rs {
		cp.diskRuns[r.disk] = r.run
	}
}
