package transfer_test

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/health"
	"trine/internal/core/replica"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/shard/transfer"
)

var (
	equal = shardtest.Equal
	disk  = shardtest.Disk

	mirror2, mirror3, raft3 = core.Mirror(2, core.FlushEach), core.Mirror(3, core.FlushEach), core.Majority(3)
)

type ids = []core.NodeID

// fixture is a node with one leader, whose members are the first nodes.
type fixture struct {
	*shardtest.Node
	transfer.Manager
	table shardtest.Table[transfer.Replica]
	meta  *transfer.Replica
	r     *transfer.Replica
	base  *shardtest.Replica
	delay core.Time
}

func newFixture(t *testing.T, nodes int, p core.Policy, zones ...string) *fixture {
	f := &fixture{Node: shardtest.NewNode(t, nodes, zones...)}
	f.Manager = transfer.New(f.Node.Env, &f.table, func(string) core.Time { return f.delay })
	f.meta = f.table.Add(core.CatalogStream, &transfer.Replica{Replica: f.Metadata.Replica})
	f.r, f.base = f.add(p)
	f.Node.Peers.CutEpoch = 1
	return f
}

func (f *fixture) add(p core.Policy) (*transfer.Replica, *shardtest.Replica) {
	r := f.Leader(core.Definition{Policy: p}, ids{1, 2, 3, 4}[:p.Copies]...)
	return f.table.Add(r.ID, &transfer.Replica{Replica: r.Replica}), r
}

func (f *fixture) successor() core.NodeID {
	d, _ := f.Successor(f.r)
	return core.NodeID(d / 10)
}

func (f *fixture) info(n core.NodeID) *core.NodeInfo { return f.Node.Meta.Node(n) }

func (f *fixture) lag(n core.NodeID) {
	f.base.Add("m")
	f.base.Log.Followers[n-1].Lag = core.Second / 2
}

func (f *fixture) excludes(n core.NodeID) bool { return f.Exclusion(f.r, disk(n)) == replica.Excluded }

func (f *fixture) cutOff(nodes ...core.NodeID) {
	f.Disconnect(nodes...)
	f.Node.Peers.Own().Unreachable = nodes
}

func TestSuccessorIsCaughtUpAndHasTheLowestPenalty(t *testing.T) {
	const slow, probation = health.PenaltySlow, health.PenaltyProbation
	for name, tt := range map[string]struct {
		second, third int
		lagging, want core.NodeID
	}{
		"equal penalties":                     {0, 0, 1, 2},
		"the second is healthier":             {0, probation, 1, 2},
		"the third is healthier":              {probation, 0, 1, 3},
		"the healthier second lags":           {0, probation, 2, 3},
		"the healthier third lags":            {probation, 0, 3, 2},
		"only a lagging replica is healthier": {0, slow, 2, 2},
		"none is healthier than the leader":   {slow, slow, 1, 0},
	} {
		f := newFixture(t, 3, raft3)
		f.lag(tt.lagging)
		f.Report(1, core.Health{Penalty: slow})
		f.Report(2, core.Health{Penalty: tt.second})
		f.Report(3, core.Health{Penalty: tt.third})
		equal(t, name, f.successor(), tt.want)
	}
}

func TestLeadershipMovesOnlyToAHealthierReplica(t *testing.T) {
	const small, relapsed, full = health.PenaltyProbation + 1, health.PenaltyRelapsed, health.PenaltyFull
	lowOnSpace := func(f *fixture) { f.LowOnSpace(2) }
	movesTo := func(nodes ...core.NodeID) func(*fixture) { return func(f *fixture) { f.r.Def.To = nodes } }
	recent := func(age core.Time, penalty int) func(*fixture) {
		return func(f *fixture) {
			f.Report(2, core.Health{Penalty: penalty})
			f.Node.Peers.UpdatePenalties()
			f.Node.Advance(age)
		}
	}
	unstable := func(f *fixture) {
		for _, f.info(2).Alive = range []bool{true, false, true, false, true, false, true} {
			f.Node.Peers.Evaluate()
		}
	}
	for name, tt := range map[string]struct {
		penalty int
		change  func(*fixture)
		want    bool
	}{
		"healthy":                         {small, func(*fixture) {}, true},
		"the mode is changing":            {full, func(f *fixture) { f.r.Def.Changing = true }, false},
		"no automatic failover":           {full, func(f *fixture) { f.r.Def.Policy.Election = core.ElectNone }, false},
		"out of sync":                     {full, func(f *fixture) { f.r.Def.Members[1].InSync = false }, false},
		"replaced disk":                   {full, func(f *fixture) { f.r.Def.Members[1].Disk++ }, false},
		"disconnected":                    {full, func(f *fixture) { f.Disconnect(2) }, false},
		"no heartbeat yet":                {full, func(f *fixture) { f.Node.Peers.Get(2).Connected(1, 2) }, false},
		"full disk":                       {full, func(f *fixture) { f.Report(2, core.Health{Disk: core.DiskFull}) }, false},
		"fenced":                          {full, func(f *fixture) { f.info(2).Alive = false }, false},
		"leaving":                         {full, func(f *fixture) { f.info(2).Leaving = true }, false},
		"draining":                        {full, func(f *fixture) { f.info(2).Draining = true }, false},
		"witness":                         {full, func(f *fixture) { f.info(2).Witness = true }, false},
		"low on space":                    {full, lowOnSpace, false},
		"low on space, stalled leader":    {health.PenaltyStalled, lowOnSpace, true},
		"stays after a move":              {small, movesTo(2, 3), true},
		"moves away":                      {full - 1, movesTo(1, 3), false},
		"moves away, full leader":         {full, movesTo(1, 3), true},
		"unstable":                        {relapsed - 1, unstable, false},
		"unstable, relapsed leader":       {relapsed, unstable, true},
		"settled penalty":                 {small, recent(core.Second, 1), true},
		"recent penalty":                  {relapsed - 1, recent(0, 1), false},
		"recent penalty, relapsed leader": {relapsed, recent(0, 1), true},
		"recent penalty elsewhere":        {small, recent(0, 0), true},
	} {
		f := newFixture(t, 2, mirror2)
		tt.change(f)
		f.Report(1, core.Health{Penalty: tt.penalty})
		equal(t, name, f.successor() == 2, tt.want)
	}
}

func TestRaftLeaderStaysUnlessAMajorityCanElectASuccessor(t *testing.T) {
	f := newFixture(t, 4, core.Majority(4))
	f.Report(1, core.Health{Penalty: health.PenaltySlow})
	f.Report(3, core.Health{Disk: core.DiskFull})
	equal(t, "one full disk", f.successor(), 2)
	f.Report(4, core.Health{Disk: core.DiskFull})
	equal(t, "two full disks", f.successor(), 0)
	f.cutOff(4)
	equal(t, "one of them is only unreachable", f.successor(), 2)
}

func TestPlannedSuccessor(t *testing.T) {
	corrupt, blocked := func(f *fixture) { f.r.SetCorrupt(true) }, func(f *fixture) { f.base.FillDisk() }
	draining := func(f *fixture) { f.info(1).Draining = true }
	second := func(f *fixture) { m := f.r.Def.Members; m[0], m[1] = m[1], m[0] }
	partial := func(n core.NodeID) func(*fixture) {
		return func(f *fixture) { f.r.Def.Partial = append(f.r.Def.Partial, disk(n)) }
	}
	report := func(n core.NodeID, h core.Health) func(*fixture) { return func(f *fixture) { f.Report(n, h) } }
	thirdIsAhead, lowOnSpace := func(f *fixture) { f.base.Log.Followers[2].Match = 1 }, func(f *fixture) { f.LowOnSpace(2) }
	type changes = []func(*fixture)
	for name, tt := range map[string]struct {
		policy  core.Policy
		changes changes
		want    string
	}{
		"no reason":                          {mirror3, nil, "0 false"},
		"full disk":                          {mirror3, changes{blocked}, "20 true"},
		"full disk, the third has more":      {mirror3, changes{blocked, thirdIsAhead}, "30 true"},
		"full disk, the second is low too":   {mirror3, changes{blocked, lowOnSpace}, "30 true"},
		"full disk, the second is not ready": {mirror3, changes{blocked, func(f *fixture) { f.base.Log.Followers[1].InSync = false }}, "30 true"},
		"full disk without failover":         {core.Pair(3, 1, core.FlushEach), changes{blocked}, "0 false"},
		"full disk in a Raft group":          {raft3, changes{blocked}, "20 true"},
		"corrupt, the second is low":         {mirror3, changes{corrupt, lowOnSpace}, "20 true"},
		"corrupt Raft leader":                {raft3, changes{corrupt, thirdIsAhead}, "20 true"},
		"corrupt, the second has a penalty":  {raft3, changes{corrupt, report(2, core.Health{Penalty: 1})}, "30 true"},
		"corrupt during a mode change":       {raft3, changes{corrupt, second, func(f *fixture) { f.r.Def.Changing = true }}, "0 false"},
		"partial":                            {mirror3, changes{partial(1)}, "20 true"},
		"partial like the second":            {mirror3, changes{partial(1), partial(2)}, "30 true"},
		"partial, the second is low":         {mirror3, changes{partial(1), lowOnSpace}, "30 true"},
		"partial, the second has a penalty":  {mirror3, changes{partial(1), report(2, core.Health{Penalty: 1})}, "30 true"},
		"draining":                           {raft3, changes{draining, report(2, core.Health{Penalty: 1})}, "20 true"},
		"draining, the second is full":       {raft3, changes{draining, report(2, core.Health{Disk: core.DiskFull})}, "30 true"},
		"draining, the second is partial":    {raft3, changes{draining, partial(2)}, "30 true"},
		"draining, the second is fenced":     {raft3, changes{draining, func(f *fixture) { f.info(2).Alive = false }}, "30 true"},
		"preferred":                          {raft3, changes{second}, "20 false"},
		"preferred, but low on space":        {raft3, changes{second, lowOnSpace}, "0 false"},
		"preferred, but disconnected":        {raft3, changes{second, func(f *fixture) { f.Disconnect(2) }}, "0 false"},
		"preferred, but draining":            {raft3, changes{second, func(f *fixture) { f.info(2).Draining = true }}, "0 false"},
		"preferred, with an equal penalty":   {raft3, changes{second, report(1, core.Health{Penalty: 1}), report(2, core.Health{Penalty: 1}), report(3, core.Health{Penalty: 1})}, "0 false"},
	} {
		f := newFixture(t, 3, tt.policy)
		for _, change := range tt.changes {
			change(f)
		}
		equal(t, name, fmt.Sprint(f.Successor(f.r)), tt.want)
	}
}

func TestCutOffLeaderChoosesAFollowerThatCanCommit(t *testing.T) {
	threeOfFour := core.InSync(4, 3, core.FlushEach)
	for name, tt := range map[string]struct {
		policy                   core.Policy
		unreachable, secondLacks ids
		want                     core.NodeID
	}{
		"no link is cut":                      {threeOfFour, nil, nil, 0},
		"two followers suffice":               {threeOfFour, ids{3}, nil, 0},
		"all followers are cut off":           {threeOfFour, ids{2, 3, 4}, nil, 2},
		"two followers are cut off":           {threeOfFour, ids{3, 4}, nil, 3},
		"the first of them has too few links": {threeOfFour, ids{3, 4}, ids{3}, 4},
		"both have too few links":             {threeOfFour, ids{3, 4}, ids{3, 4}, 0},
		"the successor would need this node":  {core.InSync(4, 4, core.FlushEach), ids{3}, nil, 0},
		"Raft elects":                         {core.Majority(4), ids{2, 3, 4}, nil, 0},
		"no automatic failover":               {core.Pair(4, 3, core.FlushEach), ids{3, 4}, nil, 0},
	} {
		f := newFixture(t, 5, tt.policy)
		f.Report(2, core.Health{Unreachable: tt.secondLacks})
		f.cutOff(tt.unreachable...)
		f.Node.Peers.UpdatePenalties()
		equal(t, name+", before the others have noticed", f.successor(), 0)
		f.Node.Advance(core.Second)
		equal(t, name, f.successor(), tt.want)
		f.Review(f.r, false)
		equal(t, name+", proposed without waiting", f.r.Transfer != nil && f.r.Transfer.Proposed, tt.want != 0)
		equal(t, name+", again for the same cut", f.successor(), 0)
	}
}

func TestCutOffLeaderGivesWayOnlyToAnEligibleFollower(t *testing.T) {
	twoZones := core.InSync(4, 2, core.FlushEach)
	twoZones.MinZones = 2
	for name, tt := range map[string]struct {
		change func(*fixture)
		want   core.NodeID
	}{
		"the other zone is cut off": {func(*fixture) {}, 3},
		"the mode is changing":      {func(f *fixture) { f.r.Def.Changing = true }, 0},
		"node 3 is out of sync":     {func(f *fixture) { f.r.Def.Members[2].InSync = false }, 4},
		"node 3 is fenced":          {func(f *fixture) { f.info(3).Alive = false }, 4},
		"node 3 is draining":        {func(f *fixture) { f.info(3).Draining = true }, 4},
	} {
		f := newFixture(t, 4, twoZones, "a", "a", "b", "b")
		f.cutOff(3, 4)
		tt.change(f)
		equal(t, name, f.successor(), tt.want)
	}
}

func TestLeaderWithFailingLinksKeepsAFollowerIfThatCanHelp(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*fixture)
		keeps  bool
	}{
		"mirror":               {func(*fixture) {}, true},
		"the mode is changing": {func(f *fixture) { f.r.Def.Changing = true }, false},
		"asynchronous":         {func(f *fixture) { f.r.Def.Policy.Commit = core.CommitLeader }, false},
		"only the leader has an acknowledged entry": {func(f *fixture) { f.r.ExpectAck(1, core.AckLeader, false) }, false},
		"it is giving way":                          {func(f *fixture) { f.Review(f.r, false) }, true},
		"giving way has not helped":                 {func(f *fixture) { f.Review(f.r, false); f.r.SetTransfer(nil) }, false},
	} {
		f := newFixture(t, 5, mirror2)
		set := f.Node.Peers
		for range 20 { // nodes 2 and 3 fall silent, but the others still hear them
			f.Node.Advance(f.Node.Heartbeat)
			for _, p := range set.All[2:] {
				p.Heard(f.r.Now())
				set.ReceiveHeartbeat(p, &core.Beat{Health: core.Health{Reported: true}})
			}
			for _, p := range set.All {
				set.CheckSilence(p)
			}
			set.Evaluate()
		}
		set.Own().Penalty, set.Penalized = 0, true
		tt.change(f)
		equal(t, name, !f.excludes(2), tt.keeps)
	}
}

// If a link is cut, either the leader or the follower must go. Removing both would cost a replica for nothing.
func TestLeaderRemovesAnUnreachableFollowerUnlessItCanTransferLeadership(t *testing.T) {
	for penalty, want := range map[int]bool{0: false, health.PenaltySlow: true} {
		f := newFixture(t, 3, core.InSync(3, 2, core.FlushEach))
		f.Report(1, core.Health{Penalty: 1, Unreachable: ids{2}})
		f.Report(2, core.Health{Penalty: 1})
		f.Report(3, core.Health{Penalty: penalty})
		equal(t, fmt.Sprint("the third node has the penalty ", penalty), f.excludes(2), want)
	}
}

var stalled, slow = core.Health{Demoted: true, Disk: core.DiskStalled}, core.Health{Demoted: true, Disk: core.DiskSlow}

func TestDemotedFollowerIsRemovedOnlyIfEnoughReplicasRemain(t *testing.T) {
	for name, tt := range map[string]struct {
		replicas, minimum int
		second, third     core.Health
		want              bool
	}{
		"healthy":                          {3, 1, core.Health{}, core.Health{}, false},
		"stalled, but not demoted":         {3, 1, core.Health{Disk: core.DiskStalled}, core.Health{}, false},
		"stalled":                          {3, 2, stalled, core.Health{}, true},
		"stalled and required":             {3, 3, stalled, core.Health{}, false},
		"stalled, and the leader suffices": {2, 1, stalled, core.Health{}, true},
		"stalled like the third":           {3, 2, stalled, stalled, false},
		"stalled while the third is slow":  {3, 2, stalled, slow, true},
		"slow":                             {3, 1, slow, core.Health{}, true},
		"slow, and the only follower":      {2, 1, slow, core.Health{}, false},
	} {
		f := newFixture(t, 3, core.InSync(tt.replicas, tt.minimum, core.FlushEach))
		f.Report(2, tt.second)
		f.Report(3, tt.third)
		equal(t, name, f.excludes(2), tt.want)
	}
}

func TestLeaderExcludesFollowersByTheirHealth(t *testing.T) {
	for name, tt := range map[string]struct {
		policy             core.Policy
		inSync, lowOnSpace bool
		health             core.Health
		want               replica.Exclusion
	}{
		"healthy, out of sync":      {mirror3, false, false, core.Health{}, replica.Included},
		"stalled, out of sync":      {mirror3, false, false, core.Health{Disk: core.DiskStalled}, replica.Suspended},
		"stalled learner":           {raft3, false, false, core.Health{Disk: core.DiskStalled}, replica.Included},
		"low on space, out of sync": {mirror3, false, true, core.Health{}, replica.Excluded},
		"low on space, in sync":     {mirror3, true, true, core.Health{}, replica.Included},
		"learner is low on space":   {raft3, false, true, core.Health{}, replica.Included},
		"mirror on probation":       {mirror3, true, false, core.Health{Demoted: true}, replica.Excluded},
		"voter on probation":        {raft3, true, false, core.Health{Demoted: true}, replica.Included},
		"slow voter":                {raft3, true, false, slow, replica.Excluded},
		"full voter":                {raft3, true, false, core.Health{Disk: core.DiskFull}, replica.Excluded},
		"full mirror":               {mirror3, true, false, core.Health{Disk: core.DiskFull}, replica.Included},
	} {
		f := newFixture(t, 3, tt.policy)
		if f.r.Def.Members[1].InSync = tt.inSync; tt.lowOnSpace {
			f.LowOnSpace(2)
		}
		f.Report(2, tt.health)
		equal(t, name, f.Exclusion(f.r, disk(2)), tt.want)
		equal(t, name+", in the metadata", f.Exclusion(f.meta, disk(2)) == replica.Excluded, tt.health.Disk == core.DiskFull || tt.health.Disk == core.DiskSlow)
	}
}

func TestRemainingInSyncReplicasMustSpanTheMinimumOfZones(t *testing.T) {
	f := newFixture(t, 4, core.Mirror(4, core.FlushEach), "a", "b", "a", "b")
	f.r.Def.Policy.MinZones = 2
	f.Report(2, stalled)
	for _, f.r.Def.Members[3].InSync = range []bool{true, false} {
		equal(t, "excluded", f.excludes(2), f.r.Def.Members[3].InSync)
	}
}
