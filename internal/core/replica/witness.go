package replica

import (
	"slices"

	"trine/internal/core"
)

// A witness is a voter that keeps no messages: of each entry it has index and epoch, and so
// knows whose log is long enough to lead. It never leads itself. Of the catalog it keeps all.
//
// An entry that only the leader A and the witness W have is committed by Raft's count. If A
// dies then, the other copy B lacks it, W rightly refuses B its vote, and all stops. So a
// leader feeds W itself, where raft would send everything at once:
//
//	copies with data that count are   W may have what              so an entry is committed by
//	a majority of all voters          that majority has flushed    A and B
//	fewer: B failed, or lags          the others have flushed      A and W
//
// B counts no longer once its node is declared failed or excluded (Config.Exclusion), or once nothing
// was committed for witnessWait because of it. It counts again when it has everything that is committed.

const (
	witnessWait  = core.Second            // nothing is committed for so long: who lags does not count
	witnessAgain = 500 * core.Millisecond // without an answer: say it again
	witnessMost  = 4096                   // entries in one message
)

// witnessProgress is a leader's view of one witness.
type witnessProgress struct {
	disk   core.DiskID
	match  core.Index // it has the log up to here, as it said last
	next   core.Index // what it is sent next
	sent   core.Index // it may have the log up to here
	told   core.Index // committed, as it was told
	waitAt core.Time  // when what it has not answered was sent; 0: it has answered
	due    bool       // a tick has come since it was sent something
}

// feeding is what a leader knows of the witnesses among the members. A group has several while one
// replaces another, and the catalog has every witness of the cluster as a member.
type feeding struct {
	witnesses []witnessProgress

	lagging []core.DiskID // copies that do not count
	stuck   core.Index    // committed, while more waits
	stuckAt core.Time     // since when; 0: nothing waits
	mark    core.Index    // committed, as of the last tick
	lone    bool          // Status.Lone
}

func (c *group) isWitness(d core.DiskID) bool { return slices.Contains(c.asg.Witnesses, d) }

// tick marks every witness as due for a message.
func (f *feeding) tick(committed core.Index) {
	f.mark = committed
	for i := range f.witnesses {
		f.witnesses[i].due = true
	}
}

// find returns the progress of a witness, or nil if it is not a member.
func (f *feeding) find(d core.DiskID) *witnessProgress {
	for i := range f.witnesses {
		if f.witnesses[i].disk == d {
			return &f.witnesses[i]
		}
	}
	return nil
}

// feed sends each witness what it may have: at once where its vote is needed, else with the
// next tick.
func (c *group) feed() {
	if !c.leads || c.node == nil || len(c.asg.Witnesses) == 0 || !c.trackWitnesses() {
		c.fed.lone = false
		return
	}
	most, needed := c.allowed()
	for i := range c.fed.witnesses {
		c.feedWitness(&c.fed.witnesses[i], most, needed)
	}
}

// feedWitness sends one witness the log up to the index most.
func (c *group) feedWitness(f *witnessProgress, most core.Index, needed bool) {
	if f.waitAt != 0 && c.now-f.waitAt < witnessAgain || !f.due && !needed {
		return
	}
	if f.waitAt != 0 {
		f.next = f.match + 1 // what was sent may be lost
		// A witness that is not heard cannot help to commit, and more entries would only make it refuse its
		// vote to the other replicas.
		most = min(most, f.sent)
	}
	prev := min(f.next, c.tail.Last()+1) - 1
	if f.waitAt == 0 && prev == f.match && f.match >= most && f.told >= min(c.committed, f.match) {
		return
	}
	m := &core.Replicate{Type: core.RepAppend, From: c.cfg.Self, To: f.disk, Epoch: c.epoch(), Index: prev}
	if epoch, ok := c.tail.EpochAt(prev); ok {
		m.LogEpoch = epoch
		if prev < most {
			m.Entries = c.witnessed(c.tail.span(prev+1, min(most, prev+witnessMost)))
		}
		f.told = min(c.committed, prev+core.Index(len(m.Entries)))
		m.Commit = f.told
	} else {
		m.Type, m.Checkpoint = core.RepCheckpoint, c.witnessCheckpoint(f.disk)
		m.Index, m.LogEpoch = m.Checkpoint.Index, m.Checkpoint.Epoch
	}
	f.sent = max(f.sent, m.Index+core.Index(len(m.Entries)))
	f.waitAt, f.due = c.now, false
	c.post(m, c.cfg.MessageBytesMax)
}

// trackWitnesses updates the tracked witnesses from the group's members, and reports whether there are any.
func (c *group) trackWitnesses() bool {
	f := &c.fed
	f.witnesses = slices.DeleteFunc(f.witnesses, func(w witnessProgress) bool {
		return !isMember(c.members, uint64(w.disk))
	})
	for _, d := range c.asg.Witnesses {
		if isMember(c.members, uint64(d)) && f.find(d) == nil {
			f.witnesses = append(f.witnesses, witnessProgress{disk: d, next: c.tail.Last() + 1, due: true})
		}
	}
	return len(f.witnesses) > 0
}

// allowed gives up to where the witness may have the log, and whether its vote is needed for
// anything to be committed.
func (c *group) allowed() (most core.Index, needed bool) {
	f := &c.fed
	switch {
	case c.committed == c.tail.Last():
		f.stuckAt = 0
	case f.stuckAt == 0 || f.stuck != c.committed:
		f.stuck, f.stuckAt = c.committed, c.now
	}
	late := f.stuckAt != 0 && c.now-f.stuckAt >= witnessWait
	has := make([]core.Index, 0, 8)
	c.eachPeer(func(p peerView) {
		if p.disk == c.cfg.Self {
			p.match = c.disk.persisted
		}
		if !p.learner && !c.isWitness(p.disk) && c.counts(p, late) {
			has = append(has, p.match)
		}
	})
	slices.Sort(has)
	slices.Reverse(has)
	majority := len(c.members.Voters)/2 + 1
	votes, sent := 0, core.Index(0)
	for _, w := range f.witnesses {
		if c.Votes(w.disk) {
			votes++
		}
		sent = max(sent, w.sent)
	}
	n := majority
	if needed = len(has) < majority; needed {
		n = max(len(has), majority-max(1, votes))
	}
	if n > 0 && n <= len(has) {
		most = has[n-1]
	}
	lone := needed || most < min(sent, c.tail.Last())
	c.changed, f.lone = c.changed || lone != f.lone, lone
	return most, needed
}

// counts says whether a copy is one to wait for. late: something waits for longer than it may.
func (c *group) counts(p peerView, late bool) bool {
	f := &c.fed
	i := slices.Index(f.lagging, p.disk)
	switch {
	case p.disk == c.cfg.Self:
		return true
	case c.cfg.Failed != nil && c.cfg.Failed(p.disk), late && p.match <= c.committed,
		c.cfg.Exclusion != nil && c.cfg.Exclusion(c.cfg.Stream, p.disk) != Included:
		if i < 0 {
			f.lagging = append(f.lagging, p.disk)
		}
		return false
	case i >= 0 && p.flows && p.match >= f.mark:
		f.lagging = slices.Delete(f.lagging, i, i+1)
		return true
	}
	return i < 0
}

// witnessed gives entries as a witness keeps them: who votes is said in changes of members.
func (c *group) witnessed(es []core.Entry) []core.Entry {
	if c.cfg.Stream == core.CatalogStream {
		return es
	}
	out := make([]core.Entry, len(es))
	for i := range es {
		e := &es[i]
		out[i] = core.Entry{Index: e.Index, Epoch: e.Epoch, Gen: e.Gen, Kind: core.EntryEmpty}
		if e.Kind == core.EntryMembers {
			out[i].Kind, out[i].Data = e.Kind, e.Data
		}
	}
	return out
}

// witnessCheckpoint gives what a witness starts from that lacks more than the tail has.
func (c *group) witnessCheckpoint(d core.DiskID) *core.Checkpoint {
	cp := c.cp
	if c.cfg.Stream != core.CatalogStream {
		cp = &core.Checkpoint{}
		c.Checkpoint(cp)
		cp.Next = 0
	}
	return naming(cp, d)
}

// answeredWitness takes the witness's answer, and says whether raft is not to hear of it.
func (c *group) answeredWitness(m *core.Replicate) bool {
	f := c.fed.find(m.From)
	if f == nil {
		return true
	}
	f.waitAt = 0
	if m.Reject {
		f.match, f.due = 0, true
		f.next = agreeing(&c.tail, min(m.Hint, c.tail.Last()), m.LogEpoch) + 1
		return true
	}
	f.match, f.next = m.Index, m.Index+1
	f.sent = max(f.sent, m.Index)
	return false
}

// keeps says whether a witness takes a message: one with anybody's data is not for it.
func (c *group) keeps(m *core.Replicate) bool {
	if c.cfg.Stream == core.CatalogStream {
		return true
	}
	for i := range m.Entries {
		if e := &m.Entries[i]; e.Kind != core.EntryMembers && len(e.Data) > 0 {
			return false
		}
	}
	cp := m.Checkpoint
	return cp == nil || len(cp.Machine) == 0 && len(cp.Memory) == 0
}

// listen counts a witness's time without a leader. Raft's own clock would have it stand.
func (c *group) listen() {
	if c.silent++; c.silent >= c.timeoutTicks() {
		_ = c.node.ForgetLeader()
	}
}
