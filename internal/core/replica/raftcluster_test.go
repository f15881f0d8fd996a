package replica

import (
	"cmp"
	"errors"
	"reflect"
	"slices"
	"testing"

	"trine/internal/core"
)

const raftDisks = 6

// raftFlags has one flag for each disk.
type raftFlags [raftDisks + 1]bool

type raftIDs = []core.DiskID

// raftCluster is a scripted Raft group. Messages and writes take no time. Only disk 1 is ticked, so Raft's random
// election timeout has no effect.
type raftCluster struct {
	t        *testing.T
	now      core.Time
	asg      Assignment
	replicas [raftDisks + 1]*group // by disk, including those that are not members
	leader   *group                // disk 1

	cut     raftFlags // the disk neither sends nor receives
	starved raftFlags // the disk receives no appends and no checkpoints
	failed  raftFlags // the disk is declared failed
	stalled raftFlags // the disk completes no writes
	paused  raftFlags // the replica applies no entries
	changed raftFlags // the replica has reported Ready.Changed

	writes [raftDisks + 1][]core.Write // not yet complete
	sent   []*core.Replicate           // including lost messages
}

// raftOpen returns a group without a leader whose voters are the first disks. By default, it is never quiesced.
func raftOpen(t *testing.T, voters int, cfg Config, witnesses ...core.DiskID) *raftCluster {
	c := &raftCluster{t: t, now: core.Hour}
	cfg.Stream, cfg.Gen, cfg.QuietAfter = cmp.Or(cfg.Stream, 5), 1, cmp.Or(cfg.QuietAfter, 100*core.Hour)
	cfg.Members = raftMemberList(raftIDs{1, 2, 3, 4, 5, 6}[:voters]...)
	cfg.Failed = func(d core.DiskID) bool { return c.failed[d] }
	c.asg = Assignment{Gen: 1, Members: cfg.Members, Witnesses: witnesses}
	for d := core.DiskID(1); d <= raftDisks; d++ {
		cfg.Self, cfg.Witness = d, slices.Contains(witnesses, d)
		r, err := NewRaft(cfg, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Assign(c.now, c.asg)
		c.replicas[d] = r.(*group)
	}
	c.leader = c.replicas[1]
	return c
}

// raftStart returns a group in which disk 1 leads epoch 1 and has committed index 1.
func raftStart(t *testing.T, voters int, cfg Config, witnesses ...core.DiskID) *raftCluster {
	c := raftOpen(t, voters, cfg, witnesses...)
	c.elect()
	return c
}

// raftMemberList returns voters whose node IDs are ten times their disk IDs.
func raftMemberList(disks ...core.DiskID) (members []core.Member) {
	for _, d := range disks {
		members = append(members, core.Member{Node: core.NodeID(10 * d), Disk: d, InSync: true})
	}
	return members
}

func (c *raftCluster) elect() {
	c.t.Helper()
	c.leader.Campaign(c.now)
	if c.settle(); !c.leader.Status().Leads {
		c.t.Fatal("disk 1 was not elected")
	}
	c.sent, c.changed = nil, raftFlags{}
}

// settle runs the replicas until they have nothing left to do.
func (c *raftCluster) settle() {
	c.t.Helper()
	var rd Ready
	for round, busy := 0, true; busy; round++ {
		if busy = false; round == 200 {
			c.t.Fatal("the group does not become idle")
		}
		for d := 1; d <= raftDisks; d++ {
			r := c.replicas[d]
			busy = r.Ready(&rd) || busy
			c.changed[d], c.writes[d] = c.changed[d] || rd.Changed, append(c.writes[d], rd.Writes...)
			for ; len(c.writes[d]) > 0 && !c.stalled[d]; c.writes[d] = c.writes[d][1:] {
				r.Persisted(c.writes[d][0].ID)
				busy = true
			}
			if !c.paused[d] && r.applied < rd.Committed {
				r.Applied(rd.Committed)
				busy = true
			}
			for _, m := range rd.Sends {
				c.sent = append(c.sent, m)
				data := m.Type == core.RepAppend || m.Type == core.RepCheckpoint
				if !c.cut[d] && !c.cut[m.To] && !(data && c.starved[m.To]) {
					c.replicas[m.To].Step(c.now, m)
				}
			}
		}
	}
}

// tick advances the time and the leader by n ticks.
func (c *raftCluster) tick(n int) {
	c.t.Helper()
	for range n {
		c.now += TickEvery
		c.leader.Tick(c.now)
		c.settle()
	}
}

// write proposes n entries with data.
func (c *raftCluster) write(n int) {
	c.t.Helper()
	if err := c.leader.Propose(c.now, slices.Repeat([]core.Entry{{Kind: core.EntryQueue, Data: []byte("data")}}, n)); err != nil {
		c.t.Fatal(err)
	}
	c.settle()
}

// assign tells the leader which voters and learners the group should have. The leader acts on it in the next settle.
func (c *raftCluster) assign(voters raftIDs, learners ...core.DiskID) {
	c.asg.Members, c.asg.Learners = raftMemberList(voters...), learners
	c.leader.Assign(c.now, c.asg)
}

// step delivers a message of the test to the leader.
func (c *raftCluster) step(m core.Replicate) {
	c.t.Helper()
	m.Gen, m.To = 1, 1
	c.leader.Step(c.now, &m)
	c.settle()
}

// compact makes a checkpoint on the leader. Entries above drop may stay for replicas that lag.
func (c *raftCluster) compact(drop core.Index) {
	cp := &core.Checkpoint{Machine: []byte("state")}
	c.leader.Checkpoint(cp)
	c.leader.Compact(cp, drop)
}

// take returns the messages of one type that were sent to a disk, and forgets all messages.
func (c *raftCluster) take(kind core.ReplicateType, to core.DiskID) []*core.Replicate {
	sent := c.sent
	c.sent = nil
	return slices.DeleteFunc(sent, func(m *core.Replicate) bool { return m.Type != kind || m.To != to })
}

// progress returns the leader's view of a member.
func (c *raftCluster) progress(d core.DiskID) Progress {
	c.t.Helper()
	for _, p := range c.leader.Progress(c.now) {
		if p.Disk == d {
			return p
		}
	}
	c.t.Fatalf("disk %d is not a member", d)
	return Progress{}
}

// raftLog returns a log of empty entries with the given epochs that follows the index after.
func raftLog(after core.Index, epochs ...core.Epoch) (log []core.Entry) {
	for i, epoch := range epochs {
		log = append(log, core.Entry{Index: after + core.Index(i) + 1, Epoch: epoch, Gen: 1, Kind: core.EntryEmpty})
	}
	return log
}

// raftDeliver passes a message to a replica outside a raftCluster. By default, it is from disk 1 in epoch 2.
func raftDeliver(r Copy, m core.Replicate) {
	m.Gen, m.From, m.To, m.Epoch = cmp.Or(m.Gen, 1), cmp.Or(m.From, 1), cmp.Or(m.To, 2), cmp.Or(m.Epoch, 2)
	r.Step(core.Hour, &m)
}

// raftExchange is like raftDeliver, but also completes the replica's writes and returns its messages.
func raftExchange(r Copy, m core.Replicate) []*core.Replicate {
	raftDeliver(r, m)
	sent, _ := flush(r)
	return sent
}

// raftFollower returns disk 2 of three. It follows disk 1 in epoch 2, and has one uncommitted entry of that epoch.
func raftFollower(t *testing.T, cfg Config) Copy {
	cfg.Self = 2
	r := openRaft(t, cfg, nil)
	raftExchange(r, core.Replicate{Type: core.RepAppend, Entries: raftLog(0, 2)})
	return r
}

// raftRefusal proposes an entry and returns the error, which is required.
func raftRefusal(t *testing.T, r Copy) *core.Error {
	t.Helper()
	var refusal *core.Error
	if err := r.Propose(0, []core.Entry{{Kind: core.EntryEmpty}}); !errors.As(err, &refusal) {
		t.Fatalf("Propose returned %v, want a refusal", err)
	}
	return refusal
}

func raftEqual[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}
