package replica

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

// quiesce lets an idle group go quiet. The next tick must not be one that sends heartbeats.
func (c *raftCluster) quiesce() {
	c.t.Helper()
	c.leader.Announce(c.now)
	c.settle()
	c.now += c.leader.cfg.QuietAfter
	if c.tick(1); !c.leader.Status().Quiet {
		c.t.Fatal("the leader is not quiet")
	}
}

// sleep lets an idle group go quiet and free its Raft state.
func (c *raftCluster) sleep() {
	c.t.Helper()
	c.quiesce()
	c.now += c.leader.cfg.SleepAfter
	for _, r := range c.replicas[1:] {
		r.Tick(c.now)
	}
	if c.leader.node != nil {
		c.t.Fatal("the leader is not asleep")
	}
}

func TestRaftIdleGroupGoesQuietAndThenSleeps(t *testing.T) {
	for _, sleepAfter := range []core.Time{core.Minute, -1} {
		c := raftStart(t, 3, Config{QuietAfter: 5 * TickEvery, SleepAfter: sleepAfter})
		c.tick(4)
		raftEqual(t, "quiet too early", c.leader.Status().Quiet, false)
		raftEqual(t, "time to sleep while awake", c.leader.Status().TickAt, 0)
		c.tick(1)
		for _, r := range c.replicas[1:4] {
			what := fmt.Sprintf("disk %d, SleepAfter %v: ", r.cfg.Self, sleepAfter)
			s := r.Status()
			raftEqual(t, what+"quiet", s.Quiet, true)
			raftEqual(t, what+"due early", s.Due(c.now+core.Minute-1), false)
			raftEqual(t, what+"due", s.Due(c.now+core.Minute), sleepAfter > 0)
			r.Tick(c.now + core.Minute)
			raftEqual(t, what+"asleep", r.node == nil, sleepAfter > 0)
			raftEqual(t, what+"next tick", r.Status().TickAt, 0)
		}
	}
}

func TestRaftLeaderStaysAwakeWhileAnythingIsUnfinished(t *testing.T) {
	for name, prepare := range map[string]func(*raftCluster){
		"a follower lags":         func(c *raftCluster) { c.starved[3] = true; c.write(1) },
		"a follower is silent":    func(c *raftCluster) { c.cut[3] = true; c.tick(12) },
		"an entry is not applied": func(c *raftCluster) { c.paused[1] = true; c.write(1) },
		"an entry is not flushed": func(c *raftCluster) { c.stalled[1] = true; c.write(1) },
		"a transfer is under way": func(c *raftCluster) { c.cut[3] = true; c.leader.Yield(c.now, 3); c.settle() },
		"heartbeats are due":      func(c *raftCluster) { c.tick(beatTicks - 1) },
		"a member is to be added": func(c *raftCluster) { c.assign(raftIDs{1, 2, 3, 4}) },
	} {
		c := raftStart(t, 3, Config{QuietAfter: core.Minute})
		prepare(c)
		c.leader.Tick(c.now + core.Hour)
		raftEqual(t, name+": quiet", c.leader.Status().Quiet, false)
	}
}

func TestRaftFollowerGoesQuietOnlyWithTheWholeLogOfItsLeader(t *testing.T) {
	notice := core.Replicate{Type: core.RepQuiet, Index: 1, LogEpoch: 2, Commit: 1}
	for name, change := range map[string]func(Copy, *core.Replicate){
		"other epoch":     func(_ Copy, m *core.Replicate) { m.Epoch = 3 },
		"other sender":    func(_ Copy, m *core.Replicate) { m.From = 3 },
		"longer log":      func(_ Copy, m *core.Replicate) { m.Index = 2 },
		"different log":   func(_ Copy, m *core.Replicate) { m.LogEpoch = 1 },
		"pending message": func(r Copy, _ *core.Replicate) { raftDeliver(r, core.Replicate{Type: core.RepHeartbeat}) },
		"unflushed entry": func(r Copy, m *core.Replicate) {
			raftDeliver(r, core.Replicate{Type: core.RepAppend, Index: 1, LogEpoch: 2, Entries: raftLog(1, 2)})
			r.Ready(new(Ready))
			m.Index = 2
		},
	} {
		r, m := raftFollower(t, Config{}), notice
		change(r, &m)
		raftExchange(r, m)
		raftEqual(t, name+": quiet", r.Status().Quiet, false)
	}
	r := raftFollower(t, Config{})
	raftExchange(r, notice)
	raftEqual(t, "quiet", r.Status().Quiet, true)
	raftEqual(t, "committed", r.Status().Committed, 1)
	raftEqual(t, "answers to a repeated notice", len(raftExchange(r, notice)), 0)
}

func TestRaftReplicaSleepsOnlyWithoutPendingWork(t *testing.T) {
	r := raftFollower(t, Config{}).(*group)
	raftExchange(r, core.Replicate{Type: core.RepQuiet, Index: 1, LogEpoch: 2, Commit: 1})
	sleeps := func() bool { r.Tick(2 * core.Hour); return r.node == nil }
	raftEqual(t, "with an unapplied entry", sleeps(), false)
	r.Applied(1)
	raftDeliver(r, core.Replicate{Type: core.RepReadIndex})
	raftEqual(t, "with an unsent answer", sleeps(), false)
	flush(r)
	raftEqual(t, "without either", sleeps(), true)
}

func TestRaftIdleReplicaWakesOnlyForWork(t *testing.T) {
	message := func(kind core.ReplicateType, from core.DiskID, epoch core.Epoch) func(*raftCluster, *group) {
		return func(c *raftCluster, r *group) {
			r.Step(c.now, &core.Replicate{Gen: 1, Type: kind, From: from, To: r.cfg.Self, Epoch: epoch, Index: 1, LogEpoch: 1})
		}
	}
	remind := func(c *raftCluster, r *group) { r.Remind(c.now) }
	for name, tt := range map[string]struct {
		disk  core.DiskID
		event func(*raftCluster, *group)
		wakes bool
	}{
		"reminder":                {1, remind, true},
		"reminder of a follower":  {2, remind, false},
		"new members":             {1, func(c *raftCluster, _ *group) { c.assign(raftIDs{1, 2}) }, true},
		"same members":            {1, func(c *raftCluster, _ *group) { c.assign(raftIDs{1, 2, 3}) }, false},
		"transfer":                {1, func(c *raftCluster, r *group) { r.Yield(c.now, 0) }, true},
		"transfer to itself":      {1, func(c *raftCluster, r *group) { r.Yield(c.now, 1) }, false},
		"transfer by a follower":  {2, func(c *raftCluster, r *group) { r.Yield(c.now, 0) }, false},
		"new connection":          {1, func(c *raftCluster, r *group) { r.Reconnected(c.now, 2) }, false},
		"checkpoint":              {1, func(c *raftCluster, _ *group) { c.compact(0) }, false},
		"status requests":         {1, func(c *raftCluster, r *group) { r.Progress(c.now); r.Yields() }, false},
		"late heartbeat answer":   {1, message(core.RepHeartbeatAnswer, 2, 1), false},
		"answer in a later epoch": {1, message(core.RepHeartbeatAnswer, 2, 2), true},
		"request for the epoch":   {2, message(core.RepReadIndex, 1, 1), false},
		"repeated notice":         {2, message(core.RepQuiet, 1, 1), false},
		"pre-vote of a member":    {2, message(core.RepPreVote, 3, 2), true},
		"pre-vote of a stranger":  {2, message(core.RepPreVote, 4, 2), false},
	} {
		for state, rest := range map[string]func(*raftCluster){"quiet": (*raftCluster).quiesce, "asleep": (*raftCluster).sleep} {
			c := raftStart(t, 3, Config{QuietAfter: core.Minute})
			rest(c)
			r := c.replicas[tt.disk]
			tt.event(c, r)
			raftEqual(t, fmt.Sprintf("%s while %s: awake", name, state), !r.Status().Quiet, tt.wakes)
		}
	}
}

func TestRaftSleepingLeaderResumesWithAnElection(t *testing.T) {
	c := raftStart(t, 3, Config{QuietAfter: core.Minute})
	c.sleep()
	raftEqual(t, "proposal to a follower", raftRefusal(t, c.replicas[2]).Kind, core.NotLeader)
	raftEqual(t, "first proposal", raftRefusal(t, c.leader).Kind, core.Unavailable)
	c.settle()
	c.write(1)
	raftEqual(t, "epoch", c.leader.Status().Epoch, 2)
	raftEqual(t, "committed", c.leader.Status().Committed, 3)
}

func TestRaftInitialLeaderWritesAndTransfersWithoutAnElection(t *testing.T) {
	c := raftOpen(t, 3, Config{First: 1, Born: true})
	c.write(1)
	raftEqual(t, "epoch", c.leader.Status().Epoch, 1)
	raftEqual(t, "committed", c.leader.Status().Committed, 2)

	c = raftOpen(t, 3, Config{First: 1, Born: true})
	c.leader.Yield(c.now, 0)
	c.settle()
	raftEqual(t, "leader after the transfer", c.leader.Status().Leader, 2)
}
