package recovery

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/replica"
)

// What the survivors do not know may have happened all the same: indexes of the catalog, from which
// streams have their ids, and epochs that clients saw. So both go on well above what is known.
const (
	indexesBeyond = 1 << 20
	epochsBeyond  = 1 << 10
)

// Outcome is what a recovery begins with.
type Outcome struct {
	Checkpoint *core.Checkpoint // of the catalog, with its one voter
	Report     Report
	Leads      []Lead // which copies go on of those that had others on lost nodes, in order of their streams
}

// Lead names the copy of a stream that goes on. All that its log has counts as agreed upon.
type Lead struct {
	Disk   core.DiskID
	Stream core.StreamID
	Index  core.Index
}

// Majority reports whether the lost nodes leave a majority of the catalog's voters.
func (d *Disk) Majority(lost []core.NodeID) bool {
	left := 0
	for _, v := range d.Voters {
		for _, p := range d.Known {
			if p.Disk == v && !slices.Contains(lost, p.Node) {
				left++
			}
		}
	}
	return left > len(d.Voters)/2
}

// Recover gives how all survivors go on, with this disk's catalog: it is the Chosen one.
func (d *Disk) Recover(lost []core.NodeID, all []Survivor) (*Outcome, error) {
	if d.machine == nil {
		return nil, core.Fail("recover", core.Unavailable, "the cluster metadata on this disk cannot be read")
	}
	r := &catalog.Recovery{Cluster: ClusterOf(d.Cluster, lost), Epochs: epochsBeyond, Voter: d.Disk}
	out := &Outcome{Report: Report{From: d.Cluster, Cluster: r.Cluster, Catalog: d.Node}}
	epoch := core.Epoch(0)
	for i := range all {
		s := &all[i]
		r.Index, epoch = max(r.Index, s.Index), max(epoch, s.Highest)
		r.Nodes = append(r.Nodes, core.Member{Node: s.Node, Disk: s.Disk})
		out.Report.Survivors = append(out.Report.Survivors, Place{Node: s.Node, Disk: s.Disk})
	}
	for _, id := range lost {
		p := Place{Node: id}
		if i := slices.IndexFunc(d.Known, func(k Place) bool { return k.Node == id }); i >= 0 {
			p = d.Known[i]
		}
		out.Report.Lost = append(out.Report.Lost, p)
	}
	r.Index += indexesBeyond
	epoch += epochsBeyond
	j := &judging{machine: d.machine, survivors: all, lost: len(lost)}
	remains := map[core.StreamID]catalog.Remain{}
	for _, st := range d.machine.List("") {
		s, left := j.stream(st)
		out.Report.Streams = append(out.Report.Streams, s)
		switch s.State {
		case Lost:
			left.Loss = core.LossNoReplica
		case Partial:
			left.Loss = core.LossRecovery
		}
		remains[st.ID] = left
	}
	r.Remains = func(id core.StreamID) catalog.Remain { return remains[id] }
	next, renewed, err := d.machine.Recover(r)
	if err != nil {
		return nil, err
	}
	for _, id := range renewed {
		if left := remains[id]; left.Index > 0 {
			out.Leads = append(out.Leads, Lead{left.Disk, id, left.Index})
		}
	}
	memory := d.memory.Clone()
	memory.Append(&core.Entry{Index: r.Index, Epoch: epoch, Kind: core.EntryEmpty, Base: d.next})
	out.Checkpoint = &core.Checkpoint{Index: r.Index, Epoch: epoch, Gen: 1, Next: d.next,
		Members: replica.Alone(d.Disk), Memory: memory.Encode(), Machine: append(d.seen.Encode(), next.Encode()...)}
	return out, nil
}

// Writes gives what a survivor's disk is told, the catalog last: once that is there, all is.
// Repeated they change nothing.
func (o *Outcome) Writes(d *core.DiskReport) (ws []core.Write) {
	for i := range d.Streams {
		r := &d.Streams[i]
		k, found := slices.BinarySearchFunc(o.Leads, r.Stream, func(l Lead, id core.StreamID) int {
			return cmp.Compare(l.Stream, id)
		})
		if found && o.Leads[k].Disk == d.Disk {
			state := r.State
			state.Commit = o.Leads[k].Index
			ws = append(ws, core.Write{Stream: r.Stream, Road: r.Road, State: &state})
		}
	}
	cp := o.Checkpoint
	return append(ws, core.Write{Stream: core.CatalogStream, Road: core.FlushEach, Install: cp,
		State: &core.HardState{Epoch: cp.Epoch, Commit: cp.Index}})
}
