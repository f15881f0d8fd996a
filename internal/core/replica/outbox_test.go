package replica

import (
	"slices"
	"testing"

	"trine/internal/core"
)

func TestMessagesOfOneTurnAreMerged(t *testing.T) {
	type message = core.Replicate
	appendOf := func(prev, last core.Index) message {
		return appendAfter(prev, slices.Repeat([]core.Epoch{1}, int(last))...)
	}
	ack := func(index core.Index) message { return message{Type: core.RepAppendAnswer, Index: index} }
	rejection := message{Type: core.RepAppendAnswer, Index: 5, Reject: true}
	const rejected = "reject 5, hint 0 in epoch 0"
	for _, tt := range []struct {
		name     string
		messages []message
		want     []string
	}{
		{"appends up to the size limit", []message{appendOf(2, 3), appendOf(3, 4), appendOf(4, 5)}, []string{"append 3-4", "append 5-5"}},
		{"appends with a gap", []message{appendOf(2, 3), appendOf(4, 5)}, []string{"append 3-3", "append 5-5"}},
		{"empty append", []message{appendOf(2, 3), appendOf(3, 3)}, []string{"append 3-3"}},
		{"empty append after compacted entries", []message{appendOf(0, 1), appendOf(1, 1)}, []string{"append 1-1"}},
		{"acknowledgments", []message{ack(4), ack(3)}, []string{"ack 4"}},
		{"another receiver in between", []message{ack(3), {Type: core.RepAppendAnswer, To: 3, Index: 5}, ack(4)}, []string{"ack 4"}},
		{"another epoch", []message{ack(3), {Type: core.RepAppendAnswer, Epoch: 1, Index: 4}}, []string{"ack 3", "ack 4"}},
		{"another type", []message{appendOf(3, 3), ack(4)}, []string{"empty after 3", "ack 4"}},
		{"rejection", []message{ack(3), rejection, ack(4)}, []string{"ack 3", rejected, "ack 4"}},
		{"heartbeats", []message{{Type: core.RepHeartbeat}, {Type: core.RepHeartbeat}}, []string{"heartbeat", "heartbeat"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s, g := newGroupScript(t, Config{MessageBytesMax: 2 * core.EntryOverhead}, storedLog(2, 1, 1, 1, 1, 1))
			for _, m := range tt.messages {
				m.To = max(m.To, 2)
				g.post(&m, len(m.Entries)*core.EntryOverhead)
			}
			s.expect(tt.want...)
		})
	}
}

func TestCommitIsAnnouncedLazilyToFollowersThatHaveEveryEntry(t *testing.T) {
	for _, tt := range []struct {
		name string
		then func(*script, *group)
		want []core.DiskID
	}{
		{"idle", func(*script, *group) {}, []core.DiskID{2, 3}},
		{"new entry", func(s *script, _ *group) { s.propose(1) }, nil},
		{"append to one follower", func(s *script, _ *group) { s.reject(3, 1, 1) }, []core.DiskID{3}},
		{"stepped down", func(_ *script, g *group) { g.leads = false }, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s, g := newElectedScript(t, Config{})
			s.ackFrom(2, 3)
			s.ackFrom(3, 3)
			s.expect()
			tt.then(s, g)
			s.skip().Announce(s.now)
			s.drain()
			var got []core.DiskID
			for _, m := range s.sent {
				if m.Commit == 3 {
					got = append(got, m.To)
				}
			}
			if slices.Sort(got); !slices.Equal(got, tt.want) {
				t.Errorf("announced the commit to %v, want %v", got, tt.want)
			}
		})
	}
}

func TestCommitOfMetadataIsAnnouncedAtOnce(t *testing.T) {
	s, _ := newElectedScript(t, Config{Stream: core.CatalogStream})
	s.ack(3)
	s.expect("empty after 3")
}

// An empty append lets the follower reject the log if the entries before it were lost.
func TestEmptyAppendIsNotDelayedForAFollowerThatLacksEntries(t *testing.T) {
	s, _ := newElectedScript(t, Config{})
	s.ack(3)
	s.propose(1)
	s.skip().ackFrom(3, 4)
	s.expect("empty after 4")
}

func TestRepeatedProbeCarriesNoEntries(t *testing.T) {
	s, _ := newElectedScript(t, Config{})
	s.ackFrom(3, 3)
	s.skip().receive(core.Replicate{Type: core.RepHeartbeatAnswer})
	s.expect("empty after 2")
	s.reject(2, 1, 1)
	s.expect("append 2-3")
}

func TestRepeatedAppendThatIsNoProbeKeepsItsEntries(t *testing.T) {
	m := &raftMessage{Type: raftAppend, To: 2, Index: 2, Entries: []raftEntry{{Index: 3, Term: 3}}}
	s, g := newElectedScript(t, Config{})
	s.ack(2) // Only disk 3 is still being probed.
	s.skip()
	g.send(m)
	s.expect("append 3-3")

	s.receive(core.Replicate{Type: core.RepHeartbeat, From: 3, Epoch: 4})
	s.skip()
	g.send(m)
	s.expect("append 3-3")
}

// Raft may queue an append and replace its entries before the next Ready.
func TestAppendIsDroppedIfItsEntriesHaveChanged(t *testing.T) {
	for _, tt := range []struct {
		name    string
		entries []raftEntry
		want    []string
	}{
		{"unchanged", []raftEntry{{Index: 2, Term: 1}, {Index: 3, Term: 3}}, []string{"append 2-3"}},
		{"first replaced", []raftEntry{{Index: 2, Term: 2}, {Index: 3, Term: 3}}, nil},
		{"last replaced", []raftEntry{{Index: 2, Term: 1}, {Index: 3, Term: 2}}, nil},
		{"truncated", []raftEntry{{Index: 3, Term: 3}, {Index: 4, Term: 3}}, nil},
		{"compacted", []raftEntry{{Index: 1, Term: 1}, {Index: 2, Term: 1}}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s, g := newGroupScript(t, Config{}, storedLog(1, 1, 1, 3))
			g.send(&raftMessage{Type: raftAppend, To: 2, Index: tt.entries[0].Index - 1, Entries: tt.entries})
			s.expect(tt.want...)
		})
	}
}

func TestCheckpointIsSentOnlyIfItCoversWhatRaftRequests(t *testing.T) {
	at := func(index core.Index) *raftSnapshot { return snapshotOf(&core.Checkpoint{Index: index}, raftMembers{}) }
	for _, tt := range []struct {
		name       string
		checkpoint int
		requested  *raftSnapshot
		want       []string
	}{
		{"same index", 2, at(2), []string{"checkpoint 2"}},
		{"newer checkpoint", 2, at(1), []string{"checkpoint 2"}},
		{"older checkpoint", 2, at(3), nil},
		{"no checkpoint", 0, at(2), nil},
		{"no request", 2, nil, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s, g := newGroupScript(t, Config{}, storedLog(tt.checkpoint, 1, 1, 1))
			g.send(&raftMessage{Type: raftInstall, To: 2, Snapshot: tt.requested})
			s.expect(tt.want...)
		})
	}
}

func TestWitnessReceivesNeitherDataNorCheckpointsFromRaft(t *testing.T) {
	s, g := newGroupScript(t, Config{}, storedLog(1, 1, 1))
	s.Assign(s.now, Assignment{Gen: 1, Members: threeMembers, Witnesses: []core.DiskID{2}})
	g.send(&raftMessage{Type: raftAppend, To: 2, Index: 1, Entries: []raftEntry{{Index: 2, Term: 1}}})
	g.send(&raftMessage{Type: raftInstall, To: 2, Snapshot: &raftSnapshot{}})
	s.Campaign(s.now)
	s.expect("pre-vote")
}

func TestCheckpointNamesItsReceiverAsAMember(t *testing.T) {
	for disk, learners := range map[core.DiskID][]uint64{1: nil, 2: {2}} {
		members, err := decodeMembers(naming(&core.Checkpoint{Members: Alone(1)}, disk).Members)
		if err != nil || !slices.Equal(members.Learners, learners) {
			t.Errorf("for disk %d: got %+v, %v; want the learners %v", disk, members, err, learners)
		}
	}
}
