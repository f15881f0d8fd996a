package replica

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
)

// scriptEpoch is the epoch in which a script runs.
const scriptEpoch = 3

// script drives the replica on disk 1. The test plays the other replicas, the disk and the cluster metadata.
type script struct {
	Copy
	t          *testing.T
	now        core.Time
	assignment Assignment
	exclusion  Exclusion // of all followers
	stalled    bool      // writes are not completed automatically

	writes    []core.Write
	sent      []*core.Replicate
	events    []string // truncations, installations, messages to disk 2 and changes of the in-sync set
	committed core.Index
	changed   bool
}

// newScript opens a leader-follower replica, and prepares an assignment with two in-sync members in which it leads.
func newScript(t *testing.T, cfg Config, rec *core.Recovered) *script {
	s := &script{t: t, now: core.Second}
	cfg.Stream, cfg.Self, cfg.Gen, cfg.Policy = 5, 1, 1, cmp.Or(cfg.Policy, core.Mirror(2, core.FlushEach))
	cfg.Exclusion = func(core.StreamID, core.DiskID) Exclusion { return s.exclusion }
	s.Copy = NewFollowing(cfg, rec)
	s.assignment = Assignment{Gen: 1, Epoch: scriptEpoch, Leader: 1, Members: threeMembers[:2], Policy: cfg.Policy}
	return s
}

// assign passes the script's assignment to the replica, with the given state of disk 2.
func (s *script) assign(inSync bool) *script {
	s.assignment.Members = slices.Clone(s.assignment.Members)
	s.assignment.Members[1].InSync = inSync
	s.Assign(s.now, s.assignment)
	return s
}

// drain calls Ready until the replica has nothing more to do.
func (s *script) drain() {
	s.t.Helper()
	for turn, rd := 0, new(Ready); s.Ready(rd); turn++ {
		if turn == 100 {
			s.t.Fatalf("Ready keeps returning %+v", rd)
		}
		for _, w := range rd.Writes {
			if w.Install != nil {
				s.events = append(s.events, fmt.Sprint("install ", w.Install.Index))
			}
			if w.Cut != 0 {
				s.events = append(s.events, fmt.Sprint("truncate ", w.Cut))
			}
			if !s.stalled {
				s.Persisted(w.ID)
			}
		}
		for _, m := range rd.Sends {
			if m.To == 2 {
				s.events = append(s.events, summarize(m))
			}
		}
		for _, change := range rd.InSync {
			s.events = append(s.events, map[bool]string{true: "add", false: "remove"}[change.Add])
		}
		s.writes, s.sent = append(s.writes, rd.Writes...), append(s.sent, rd.Sends...)
		s.committed, s.changed = rd.Committed, s.changed || rd.Changed
	}
}

// skip discards everything that the replica has done so far.
func (s *script) skip() *script {
	s.t.Helper()
	s.drain()
	s.events, s.sent, s.changed = nil, nil, false
	return s
}

// expect checks the events since the last call of expect or skip.
func (s *script) expect(want ...string) {
	s.t.Helper()
	if s.drain(); !slices.Equal(s.events, want) {
		s.t.Fatalf("got the events %q, want %q", s.events, want)
	}
	s.skip()
}

func (s *script) expectCommitted(want core.Index) {
	s.t.Helper()
	if s.drain(); s.committed != want {
		s.t.Fatalf("the committed index is %d, want %d", s.committed, want)
	}
}

func (s *script) expectChanged(want bool) {
	s.t.Helper()
	if s.drain(); s.changed != want {
		s.t.Fatalf("reported a change of status = %v, want %v", s.changed, want)
	}
	s.skip()
}

// receive delivers a message. By default, it comes from disk 2 in the script's epoch.
func (s *script) receive(m core.Replicate) {
	m.Gen, m.From, m.To, m.Epoch = cmp.Or(m.Gen, 1), cmp.Or(m.From, 2), cmp.Or(m.To, 1), cmp.Or(m.Epoch, scriptEpoch)
	s.Step(s.now, &m)
}

// ack delivers an acknowledgment from disk 2.
func (s *script) ack(index core.Index) { s.ackFrom(2, index) }

func (s *script) ackFrom(disk core.DiskID, index core.Index) {
	epoch, _ := s.Tail().EpochAt(index)
	s.receive(core.Replicate{Type: core.RepAppendAnswer, From: disk, Index: index, LogEpoch: epoch})
}

// reject has disk 2 reject the append after index. Its log has the given epoch at hint.
func (s *script) reject(index, hint core.Index, epoch core.Epoch) {
	s.receive(core.Replicate{Type: core.RepAppendAnswer, Reject: true, Index: index, Hint: hint, LogEpoch: epoch})
}

// propose appends n entries, each in its own turn.
func (s *script) propose(n int) {
	s.t.Helper()
	for range n {
		s.drain()
		if err := s.Propose(s.now, []core.Entry{{Kind: core.EntryEmpty}}); err != nil {
			s.t.Fatal(err)
		}
	}
	s.drain()
}

// tickAfter advances the clock and ticks once.
func (s *script) tickAfter(d core.Time) {
	s.t.Helper()
	s.drain()
	s.now += d
	s.Tick(s.now)
}

// compactTo creates a checkpoint at an index. Entries up to drop are released even if a follower needs them.
func (s *script) compactTo(index, drop core.Index) {
	s.Applied(index)
	cp := &core.Checkpoint{}
	s.Checkpoint(cp)
	s.Compact(cp, drop)
}

// summarize describes a message in the notation that script.expect uses.
func summarize(m *core.Replicate) string {
	switch {
	case m.Type == core.RepAppend && len(m.Entries) == 0:
		return fmt.Sprint("empty after ", m.Index)
	case m.Type == core.RepAppend:
		return fmt.Sprintf("append %d-%d", m.Entries[0].Index, m.Entries[len(m.Entries)-1].Index)
	case m.Type == core.RepCheckpoint && m.Reject:
		return fmt.Sprint("forced checkpoint ", m.Index)
	case m.Type == core.RepCheckpoint:
		return fmt.Sprint("checkpoint ", m.Index)
	case m.Type == core.RepAppendAnswer && m.Reject:
		return fmt.Sprintf("reject %d, hint %d in epoch %d", m.Index, m.Hint, m.LogEpoch)
	case m.Type == core.RepAppendAnswer && m.Vote != 0:
		return fmt.Sprint("damaged, ack ", m.Index)
	case m.Type == core.RepAppendAnswer:
		return fmt.Sprint("ack ", m.Index)
	case m.Type == core.RepVote:
		return "vote"
	case m.Type == core.RepPreVote:
		return "pre-vote"
	case m.Type == core.RepHeartbeat:
		return "heartbeat"
	}
	return fmt.Sprint("type ", m.Type)
}

// entriesIn returns a log with one entry in each of the given epochs. Each entry has two offsets.
func entriesIn(epochs ...core.Epoch) []core.Entry {
	var log []core.Entry
	for i, epoch := range epochs {
		log = append(log, core.Entry{Index: core.Index(i + 1), Epoch: epoch, Gen: 1, Kind: core.EntryEmpty,
			Base: core.Offset(2 * i), Count: 2})
	}
	return log
}

// storedLog returns a disk with the log entriesIn(epochs...). A checkpoint has replaced the first base entries.
func storedLog(base int, epochs ...core.Epoch) *core.Recovered {
	log := entriesIn(epochs...)
	rec := &core.Recovered{Tail: log[base:]}
	if base > 0 {
		e := &log[base-1]
		rec.Checkpoint = &core.Checkpoint{Index: e.Index, Epoch: e.Epoch, Gen: 1, Next: e.Next()}
	}
	return rec
}

// appendAfter returns the append by which a leader with the log entriesIn(epochs...) sends the entries after prev.
func appendAfter(prev core.Index, epochs ...core.Epoch) core.Replicate {
	m := core.Replicate{Type: core.RepAppend, Index: prev, Entries: entriesIn(epochs...)[prev:]}
	if prev > 0 {
		m.LogEpoch = epochs[prev-1]
	}
	return m
}

// newGroupScript opens one of three voters of a Raft group. Unless the configuration specifies a stream, it uses 5.
func newGroupScript(t *testing.T, cfg Config, rec *core.Recovered) (*script, *group) {
	cfg.Stream, cfg.Self, cfg.Gen, cfg.Policy, cfg.Members = cmp.Or(cfg.Stream, 5), 1, 1, core.Majority(3), threeMembers
	c, err := NewRaft(cfg, rec)
	if err != nil {
		t.Fatal(err)
	}
	s := &script{Copy: c, t: t, now: core.Second}
	return s.skip(), c.(*group)
}

// newElectedScript returns a Raft leader that has inherited two entries of epoch 1, and has just sent its own first entry.
func newElectedScript(t *testing.T, cfg Config) (*script, *group) {
	rec := storedLog(0, 1, 1)
	rec.State.Epoch = scriptEpoch - 1
	s, g := newGroupScript(t, cfg, rec)
	s.Campaign(s.now)
	s.expect("pre-vote")
	s.receive(core.Replicate{Type: core.RepPreVoteAnswer})
	s.expect("vote")
	s.receive(core.Replicate{Type: core.RepVoteAnswer})
	s.expect("append 3-3")
	return s, g
}
