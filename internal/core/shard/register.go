package shard

import (
	"trine/internal/core"
	"trine/internal/core/catalog"
)

// register makes this run known to the catalog, and makes it known again whenever
// the catalog holds it dead.
func (s *Shard) register() {
	if s.joining || s.aliveInCatalog(s.cfg.Self) || s.leaving != nil {
		return
	}
	if !s.agreed.leads && s.catalogLeader() == 0 {
		return
	}
	if s.fenced(s.cfg.Self) && s.ownHealth().Isolated {
		return // the others would fence it again
	}
	s.joining = true
	command, newer := s.registration()
	s.propose(command, func(_ core.Index, r []byte, err error) {
		s.joining = false
		if err == nil {
			err = catalog.Outcome("register", r)
		}
		switch k := core.KindOf(err); {
		case k == core.OK:
			s.memberNow()
		case k == core.Conflict:
			s.out.Forgot, s.out.Stop = true, err
		case k == core.Invalid && newer && !s.cfg.Witness:
			s.older = true // the disk was to see a newer version, which was not agreed
		case k == core.Unknown || k == core.Unavailable || k == core.NoLeader:
			s.note(4, "registration with the cluster is delayed; retrying", "err", err)
		default:
			s.out.Stop = err
		}
	})
}

// begins has the cluster know that the disk began another run while this run of the node goes on: so an older copy
// of the disk shows that was made before, also if the node has not started again since.
func (s *Shard) begins(runs core.DiskRuns) {
	s.cfg.Disk.Runs = runs
	if c, ok := s.machine.Running(s.cfg.Self, runs.Now()); ok && s.member && runs.Now() != 0 {
		s.propose(catalog.Put(s.cfg.Self, []core.Change{c}), func(core.Index, []byte, error) {}) // else the next one does it
	}
}

// forgot ends a run whose disk was put back from an older copy, which a peer behind the others did not notice.
func (s *Shard) forgot(n *core.NodeInfo) {
	if n.Disk == s.cfg.Self.Disk && !s.cfg.Disk.Runs.Know(n.DiskRun) && s.out.Stop == nil {
		s.out.Forgot, s.out.Stop = true, core.Fail("serve", core.Conflict, "disk %x was restored from an older copy",
			uint64(n.Disk))
	}
}

// registration gives the command with which this run registers: the newer, where the cluster has it.
func (s *Shard) registration() (command []byte, newer bool) {
	d := &s.cfg.Disk
	r := catalog.Registration{Rack: s.cfg.Rack, Addresses: s.cfg.Addresses,
		Clean: d.Clean && !d.Owes, SameBoot: d.SameBoot && !d.Owes, Newest: s.knows(), Release: s.cfg.Release,
		Runs: d.Runs, Witness: s.cfg.Witness}
	for i := range d.Streams {
		if st := &d.Streams[i]; st.Damage != "" {
			r.Damaged = append(r.Damaged, st.Stream)
		}
	}
	if !s.cfg.Witness && (max(s.machine.Version(), s.cfg.Born, d.Version) < 2 || s.older && s.machine.Version() < 2) {
		return catalog.Register(s.cfg.Self, r), false
	}
	return catalog.RegisterRun(s.cfg.Self, r), true
}
