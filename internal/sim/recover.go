package sim

import (
	"cmp"
	"io"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/recovery"
	"trine/internal/journal"
	"trine/internal/journal/vfs"
)

// RunRecovery plays a seed in which disks are lost for good, in the middle of everything, and who is left
// goes on without them. A witness is lost with them: it has nothing to go on with.
func RunRecovery(seed uint64, trace io.Writer) *Report {
	return run(seed, trace, "", func(r *runner) {
		r.w.varyConnections()
		if seed%3 == 0 {
			r.w.witness = 3
			r.w.fired("witness")
		}
		if !r.storm(r.w.between(core.Second, faultTime)) {
			return
		}
		lost := 1 + r.w.rng.IntN(2)
		order := r.w.rng.Perm(3)
		for _, i := range order[:r.w.rng.IntN(3)] { // some die before the others, which go on for a while
			r.w.Nodes[i].Kill("it dies early")
			r.w.Run(r.w.between(0, 2*core.Second))
		}
		r.recover(r.survivors(order, 3-lost))
		r.w.Run(r.w.between(0, 2*core.Second))
		r.end()
	})
}

// survivors gives the first so many nodes in an order that have something on their disks: an operator who names
// an empty directory as a survivor's is refused.
func (r *runner) survivors(order []int, most int) (is []int) {
	for _, i := range order {
		if n := r.w.Nodes[i]; len(is) < most && n.ID != r.w.witness && len(n.fs.Names()) > 0 {
			is = append(is, i)
		}
	}
	return is
}

// cluster gives the id of what the nodes are by now.
func (w *World) cluster() uint64 {
	if w.recovered == nil {
		return 77
	}
	return w.recovered.Report.Cluster
}

// voters gives the first voters of the catalog.
func (w *World) voters() (ms []core.Member) {
	if w.recovered != nil {
		for _, p := range w.recovered.Report.Survivors {
			if p.Node == w.recovered.Report.Catalog {
				ms = append(ms, core.Member{Node: p.Node, Disk: p.Disk, InSync: true})
			}
		}
		return ms
	}
	for _, o := range w.Nodes[:cmp.Or(w.founders, len(w.Nodes))] {
		ms = append(ms, core.Member{Node: o.ID, Disk: firstDisk(o.ID), InSync: true})
	}
	return ms
}

// recover ends all nodes and deletes the disks of those that are not among the survivors, which are
// recovered as an operator does it.
func (r *runner) recover(survivors []int) bool {
	w := r.w
	stays := map[core.NodeID]bool{}
	for _, i := range survivors {
		stays[w.Nodes[i].ID] = true
	}
	var lost []core.NodeID
	for _, n := range w.Nodes {
		if w.chance(30) && n.up && stays[n.ID] {
			r.noteCacheLoss(n)
			n.PowerCut()
		}
		if n.Kill("a majority is lost"); !stays[n.ID] {
			lost = append(lost, n.ID)
		}
	}
	w.fired("majority lost")
	var disks []*recovery.Disk
	var all []recovery.Survivor
	here := map[string]bool{}
	for _, n := range w.Nodes {
		if stays[n.ID] {
			d, err := r.look(n, here)
			if err != nil {
				r.fail(Stuck, "look at what node %d has: %v", n.ID, err)
				return false
			}
			disks, all = append(disks, d), append(all, d.Survivor)
		}
	}
	w.lies.survivors(all)
	best := recovery.Chosen(all)
	for _, d := range disks {
		if best == nil || d.Node != best.Node {
			continue
		}
		out, err := d.Recover(lost, all)
		if err != nil {
			r.fail(Stuck, "recover: %v", err)
			return false
		}
		w.recovered, w.confirmed = out, 0 // a recovery may lose the latest changes
	}
	if w.recovered == nil {
		r.fail(Stuck, "no survivor's catalog can be read")
		return false
	}
	for _, n := range w.Nodes {
		n.past = nil // whoever comes with what was before is refused: it is of another cluster
		if stays[n.ID] {
			r.goOn(n)
		} else {
			n.replace()
		}
		r.restart(n, core.Second)
	}
	r.forgive(here)
	return true
}

// replace gives a node an empty disk.
func (n *Node) replace() {
	n.fs, n.was, n.lost = vfs.NewMemFS(), core.Peer{}, false
	n.used++
	n.disk = core.DiskID(1000 + 100*n.used + int(n.ID))
}

// look reads what a survivor's disk has, and notes every record that is there.
func (r *runner) look(n *Node, here map[string]bool) (*recovery.Disk, error) {
	opt := journal.Options{NewDiskID: func() core.DiskID { return n.disk }}
	j, _, err := journal.Open(n.fs, "data", opt)
	if err == nil {
		err = j.Close() // all is flushed before it is counted on
	}
	if err != nil {
		return nil, err
	}
	j, rep, err := journal.Open(journal.UntouchedFS(n.fs), "data", opt)
	if err != nil {
		return nil, err
	}
	defer j.Close()
	for _, s := range r.subjects {
		for next := core.Index(1); ; {
			es, err := j.Load(core.Load{Stream: s.id, ByIndex: true, Index: next, BytesMax: 1 << 20})
			if err != nil || len(es) == 0 {
				break
			}
			for i := range es {
				next = es[i].Index + 1
				if es[i].Kind == core.EntryBatch {
					_ = record.Each(es[i].Data, 1<<24, func(_ core.Offset, x *core.Record) bool {
						here[s.name+" "+string(x.Value)] = true
						return true
					})
				}
			}
		}
	}
	rep.Node = n.ID
	return recovery.Read(rep, r.w.voters())
}

// goOn makes a survivor's disk what was decided, sometimes in two tries.
func (r *runner) goOn(n *Node) {
	for try := 0; ; try++ {
		j, rep, err := journal.Open(n.fs, "data", journal.Options{NewDiskID: func() core.DiskID { return n.disk }})
		if err == nil {
			_, err = j.WriteEach(r.w.recovered.Writes(rep))
		}
		if err == nil && try == 0 && r.w.chance(30) {
			n.fs = n.fs.Crash(r.w.rng.Uint64(), r.w.rng.IntN(101))
			continue
		}
		if err == nil {
			err = j.Rebind(r.w.recovered.Report.From, r.w.recovered.Report.Cluster)
		}
		if err == nil {
			err = j.Close()
		}
		if err != nil {
			r.fail(Stuck, "recover node %d: %v", n.ID, err)
		}
		n.fs = n.fs.Kill()
		return
	}
}

// forgive takes out of what clients know what the report says may be lost; nothing else may be. What
// any survivor has must stay.
func (r *runner) forgive(here map[string]bool) {
	r.w.sums, r.churn = nil, map[string]bool{}
	said := map[string]*recovery.Stream{}
	for i := range r.w.recovered.Report.Streams {
		s := &r.w.recovered.Report.Streams[i]
		said[s.Name] = s
		r.w.trace("recovered %+v", *s)
	}
	for _, s := range r.subjects {
		left := said[s.name]
		if left == nil {
			r.fail(Stuck, "%s is gone", s.name)
			continue
		}
		s.short = true
		if left.State == recovery.Complete {
			continue
		}
		for v := range s.acked {
			if o, known := s.offsets[v]; !here[s.name+" "+v] && (!known || o >= left.Held) {
				delete(s.acked, v)
				delete(s.served, v)
				s.lost++
			}
		}
		s.settled, s.gone, s.lent = map[string]bool{}, map[string]bool{}, map[string]int{}
	}
}

// survivors lies about whose copy is longer.
func (p *Plant) survivors(all []recovery.Survivor) {
	if !p.is(ShorterWins) || len(all) < 2 {
		return
	}
	for i := range all[0].Copies {
		a := &all[0].Copies[i]
		for k := range all[1].Copies {
			if b := &all[1].Copies[k]; b.Stream == a.Stream && (b.Index != a.Index || b.Epoch != a.Epoch) {
				p.Times++
				a.Index, b.Index, a.Epoch, b.Epoch = b.Index, a.Index, b.Epoch, a.Epoch
			}
		}
	}
}

// diesBehind: one of two survivors was out of reach while more was acknowledged.
func (r *runner) diesBehind() bool {
	s := r.open("log", core.Majority(3), false, 1, 2, 3)
	if s == nil {
		return false
	}
	lead, second, third := r.leader(s)
	r.silence(third, lead)
	r.silence(third, second)
	r.w.Run(500 * core.Millisecond)
	if !r.recover([]int{int(second.ID) - 1, int(third.ID) - 1}) {
		return false
	}
	r.heal()
	return r.w.Until(10*core.Second, r.allMembers)
}
