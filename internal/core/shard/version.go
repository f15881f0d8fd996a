package shard

import (
	"cmp"

	"trine/internal/core"
	"trine/internal/core/catalog"
)

// The cluster's version is raised once every node knows a newer one: by an operator, or by itself
// after a day, in which the release before can still be started again.

const (
	raiseAfterDefault = 24 * core.Hour
	raiseSaid         = core.Hour // before it is raised the log says so again
)

// raising is what this node knows of a newer version that the cluster could have.
type raising struct {
	since core.Time // when every node knew it first, in this run; 0: not all do
	said  bool      // that it will be raised soon
	asked bool      // it is proposed
	told  bool      // the catalog knows what this run knows, or is about to
}

// knows gives the newest cluster version that this program knows.
func (s *Shard) knows() int { return cmp.Or(s.cfg.Knows, core.ClusterVersion) }

// showVersion shows the cluster's version as it is agreed now. A program that does not know it would
// decide otherwise than the rest, and ends.
func (s *Shard) showVersion() {
	v := s.machine.Version()
	if v == s.version {
		return
	}
	if s.member {
		s.note(0, "cluster version raised", "from", s.version, "to", v)
	}
	s.version, s.out.View.Version = v, v
	if v > s.knows() {
		s.out.Stop = core.Fail("apply cluster version", core.Invalid, "the cluster is at version %d, but this release "+
			"supports up to %d; upgrade this node", v, s.knows())
		return
	}
	s.out.Mark = max(v, s.out.Mark)
}

// markFor has the disk bear a newer version before it has the entry that raises the cluster to it: an
// older program would pass over that.
func (s *Shard) markFor(c *copyOf, w *core.Write) {
	if c != s.agreed {
		return
	}
	for i := range w.Entries {
		if v := catalog.Raises(&w.Entries[i]); v <= s.knows() {
			s.out.Mark = max(v, s.out.Mark)
		}
	}
}

// leadsCatalog begins to lead the catalog. A new cluster is raised to what its first nodes know before
// the first of them registers.
func (s *Shard) leadsCatalog(epoch core.Epoch) {
	s.note(0, "became metadata leader", "epoch", epoch)
	r := s.raiseTo(min(s.cfg.Born, s.knows()))
	if r.To > s.machine.Version() && len(s.machine.Against(r)) == 0 {
		s.propose(catalog.Raise(r), func(core.Index, []byte, error) {})
	}
}

// raiseTo returns the raise that this node proposes by itself. If the cluster is still below the version with which
// it was formed, it is a new one.
func (s *Shard) raiseTo(version int) core.Raise {
	return core.Raise{To: version, New: s.cfg.Born >= core.RepairVersion}
}

// saySupport says what this run knows. The first release does not, and so counts as version 1.
func (s *Shard) saySupport() {
	k := &s.raising
	if k.told || !s.member {
		return
	}
	k.told = true
	for _, n := range s.machine.Nodes() {
		if n.Peer == s.cfg.Self && n.Newest < s.knows() {
			c := catalog.Supporting(s.cfg.Self, s.knows(), s.cfg.Release)
			s.propose(catalog.Put(s.cfg.Self, []core.Change{c}), func(_ core.Index, _ []byte, err error) {
				k.told = err == nil
			})
		}
	}
}

// raise raises the version as an operator asked, or says who stands against it.
func (s *Shard) raise(r *core.Raise, done func(error)) {
	const op = "raise cluster version"
	if r.To > s.knows() {
		done(core.Fail(op, core.Invalid, "this release supports up to version %d, not %d", s.knows(), r.To))
		return
	}
	s.sync(func(err error) {
		if against := s.machine.Against(*r); err == nil && r.To > s.machine.Version() && len(against) > 0 {
			err = core.Fail(op, core.Unavailable, "not all nodes are ready for cluster version %d: %s", r.To, catalog.Stand(against))
		}
		if err != nil {
			done(err)
			return
		}
		s.command(op, 1, catalog.Raise(*r), done)
	})
}

// tendVersion raises the version once every node has known a newer one for long enough.
func (s *Shard) tendVersion() {
	s.saySupport()
	k, r := &s.raising, s.raiseTo(s.knows())
	if s.version >= r.To || !s.member {
		return
	}
	if len(s.machine.Against(r)) > 0 {
		k.since, k.said = 0, false
		return
	}
	after := s.opt.RaiseAfter
	if s.cfg.Born >= r.To {
		after = 0 // not everybody had registered when it began
	}
	if k.since == 0 {
		k.since = s.now.Mono
		s.note(0, "all nodes support a newer cluster version; rollback remains possible until the version is raised "+
			"automatically or with `trine cluster raise`", "to", r.To, "hours", after/core.Hour)
	}
	left := k.since + after - s.now.Mono
	if left <= raiseSaid && !k.said {
		k.said = true
		s.note(4, "cluster version will be raised soon; rollback will no longer be possible",
			"to", r.To, "minutes", left/core.Minute)
	}
	if left <= 0 && !k.asked && s.agreed.leads {
		k.asked = true
		s.propose(catalog.Raise(r), func(core.Index, []byte, error) { k.asked = false })
	}
}
