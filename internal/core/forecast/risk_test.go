package forecast

import (
	"testing"
	"trine/internal/core"
)

// progress returns the survey of a leader that has committed 100 entries.
func progress(replicas ...core.CopyState) *core.Survey {
	return &core.Survey{Leads: true, Held: 100, Copies: replicas}
}

func voter(d core.DiskID) core.CopyState { return core.CopyState{Disk: d, Last: 100, InSync: true} }
func lagging(d core.DiskID) core.CopyState {
	return core.CopyState{Disk: d, Last: 10, InSync: true, Lag: core.LagLimit}
}
func inFlight(d core.DiskID) core.CopyState {
	return core.CopyState{Disk: d, Last: 95, InSync: true, Lag: 350 * core.Millisecond}
}
func learner(d core.DiskID) core.CopyState {
	return core.CopyState{Disk: d, Last: 10, Lag: core.LagLimit}
}

// world is a cluster and a stream that the cases of TestForecast change.
type world struct {
	nodes []core.NodeInfo
	s     *core.Stream
}

func disk(n core.NodeID, state core.DiskState) func(*world) {
	return func(w *world) { w.nodes[n-1].Health = core.Health{Reported: true, Disk: state} }
}

func cut(a core.NodeID, from ...core.NodeID) func(*world) {
	return func(w *world) { w.nodes[a-1].Health = core.Health{Reported: true, Unreachable: from} }
}

func dead(n core.NodeID) func(*world)      { return func(w *world) { w.nodes[n-1].Alive = false } }
func outOfSync(n core.NodeID) func(*world) { return func(w *world) { w.s.Members[n-1].InSync = false } }

func racks(names string) func(*world) {
	return func(w *world) {
		for i := range w.nodes {
			w.nodes[i].Rack = names[i : i+1]
		}
	}
}

func allVote(w *world) {
	for i := range w.nodes {
		w.nodes[i].Voter = true
	}
}

// witnessed makes the last node a witness of the metadata and of the stream.
func witnessed(w *world) {
	allVote(w)
	n := &w.nodes[len(w.nodes)-1]
	n.Witness, w.s.Witness = true, core.Member{Node: n.Node, Disk: n.Disk, InSync: true}
}

func TestForecast(t *testing.T) {
	type changes = []func(*world)
	type ids = []core.NodeID
	quorum, mirror, kafka := core.Majority(3), core.Mirror(3, core.FlushEach), core.InSync(3, 2, core.FlushLazy)
	unclean := core.Mirror(2, core.FlushLazy)
	unclean.Election = core.ElectAny
	zonal := core.Majority(3)
	zonal.MinZones = 2
	lone := progress(voter(1), inFlight(2), voter(3))
	lone.Lone = true
	damaged := &core.Survey{Leads: true, Damaged: []core.DiskID{2}}
	for _, c := range []struct {
		name    string
		nodes   int
		policy  core.Policy
		changes changes
		leader  *core.Survey
		failed  ids
		service Service
		loses   Loss
		unknown bool
	}{
		{"healthy", 3, quorum, nil, quiesced, ids{1}, Serving, LosesNothing, false},
		{"mode change without most replicas", 5, mirror, changes{allVote, func(w *world) { w.s.Changing = true }}, quiesced, ids{2, 3},
			ReadOnly, LosesUnknown, true},
		{"a new voter lacks what the only voter committed", 3, quorum, changes{outOfSync(3)}, progress(voter(1), inFlight(2), learner(3)),
			ids{1}, Stopped, LosesLatest, false},
		{"a follower lacks what an asynchronous mode committed", 3, core.Mirror(2, core.FlushEach), nil, progress(voter(1), inFlight(2)),
			ids{1}, Serving, LosesLatest, false},
		{"distant voter", 3, quorum, nil, progress(voter(1), voter(2), inFlight(3)), ids{1}, Serving, LosesNothing, false},
		{"lagging voter", 3, quorum, nil, progress(voter(1), voter(2), lagging(3)), ids{1}, Stopped, LosesNothing, false},
		{"restarted voter", 3, quorum, nil, progress(voter(1), voter(2), core.CopyState{Disk: 3, Last: 10, InSync: true, CatchingUp: true}),
			ids{1}, Stopped, LosesNothing, false},
		{"a restarted voter may be about to form a quorum", 5, quorum, nil,
			progress(voter(1), core.CopyState{Disk: 2, Last: 99, InSync: true, CatchingUp: true}, voter(3)), ids{1, 2}, Stopped, LosesLatest, false},
		{"the only voter in another zone is stuck", 3, zonal, changes{racks("aab")},
			progress(voter(1), voter(2), core.CopyState{Disk: 3, Last: 10, InSync: true, Lag: core.StallLimit, Stalled: core.StallLimit}),
			nil, Stopped, LosesNothing, false},
		{"lagging voter fails", 3, quorum, nil, progress(voter(1), voter(2), lagging(3)), ids{3}, Serving, LosesNothing, false},
		{"quorum fails", 5, quorum, nil, quiesced, ids{1, 2}, Stopped, LosesLatest, false},
		{"all replicas fail", 5, quorum, nil, quiesced, ids{1, 2, 3}, Stopped, LosesAll, false},
		{"other nodes fail", 5, quorum, nil, quiesced, ids{4, 5}, Serving, LosesNothing, false},
		{"stalled voter", 3, quorum, changes{disk(3, core.DiskStalled)}, quiesced, ids{2}, Stopped, LosesNothing, false},
		{"slow voter", 3, quorum, changes{disk(3, core.DiskSlow)}, quiesced, ids{2}, Serving, LosesNothing, false},
		{"full metadata voter", 3, core.Mirror(2, core.FlushEach), changes{disk(3, core.DiskFull)}, quiesced, ids{1}, Stopped, LosesNothing, false},
		{"full disk, one replica", 3, core.Single(core.FlushEach), changes{disk(1, core.DiskFull)}, nil, nil, ReadOnly, LosesNothing, false},
		{"stalled disk, one replica", 3, core.Single(core.FlushEach), changes{disk(1, core.DiskStalled)}, nil, nil, Stopped, LosesNothing, false},
		{"one replica needs no majority", 3, core.InSync(1, 1, core.FlushLazy), nil, nil, ids{2, 3}, Serving, LosesNothing, false},
		{"survivors are cut", 3, quorum, changes{cut(3, 2)}, quiesced, ids{1}, Stopped, LosesNothing, false},
		{"end of a cut fails", 3, kafka, changes{cut(3, 2)}, quiesced, ids{2}, Serving, LosesNothing, false},
		{"a follower becomes isolated", 5, kafka, changes{allVote, cut(3, 4, 5)}, quiesced, ids{1}, ReadOnly, LosesNothing, false},
		{"the only link is between isolated voters", 5, quorum, changes{allVote, cut(4, 3)}, quiesced, ids{1, 5}, Stopped, LosesNothing, false},
		{"a voter has not been heard yet", 3, quorum, changes{func(w *world) { w.nodes[2].Health.Reported = false }},
			quiesced, ids{2}, Serving, LosesNothing, true},
		{"nearly full master", 3, core.Pair(2, 1, core.FlushEach), changes{func(w *world) { w.nodes[0].Cramped = true }},
			quiesced, nil, ReadOnly, LosesNothing, false},
		{"the other node lacks metadata that the witness has", 3, core.Majority(2),
			changes{witnessed, func(w *world) { w.nodes[0].Health.LoneMetadata = true }},
			progress(voter(1), voter(2), voter(3)), ids{1}, Stopped, LosesNothing, false},
		{"a link may be cut", 3, quorum, changes{func(w *world) { w.nodes[2].Health.Reconnecting = true }},
			quiesced, ids{1}, Serving, LosesNothing, true},
		{"the leader has changed", 3, mirror, nil, &core.Survey{}, ids{2}, Serving, LosesUnknown, true},
		{"stalled leader cannot reach its successor", 3, core.Mirror(2, core.FlushEach), changes{disk(1, core.DiskStalled), cut(2, 1)},
			quiesced, nil, Stopped, LosesNothing, false},
		{"unflushed replica is down", 3, core.InSync(2, 2, core.FlushLazy), changes{dead(2)}, quiesced, ids{1}, Stopped, LosesLatest, false},
		{"learners do not vote", 5, core.Majority(5), changes{outOfSync(4), outOfSync(5)},
			progress(voter(1), voter(2), voter(3), learner(4), learner(5)), ids{1}, Serving, LosesNothing, false},
		{"only voter fails", 3, quorum, changes{outOfSync(2), outOfSync(3)},
			progress(voter(1), learner(2), learner(3)), ids{1}, Stopped, LosesLatest, false},
		{"replaced disk still votes", 5, quorum, changes{outOfSync(3)},
			progress(voter(1), voter(2), learner(3), lagging(77)), ids{2}, Stopped, LosesNothing, false},
		{"leader does not answer", 3, quorum, nil, nil, ids{2}, Serving, LosesNothing, true},
		{"asked node is isolated", 3, quorum, changes{func(w *world) { w.nodes[0].Health.Isolated = true }},
			quiesced, ids{2}, Stopped, LosesUnknown, true},

		{"witness", 3, core.Majority(2), changes{witnessed}, progress(voter(1), voter(2), voter(3)), ids{1}, Serving, LosesNothing, false},
		{"witness, other disk stalled", 3, core.Majority(2), changes{witnessed, disk(2, core.DiskStalled)}, quiesced, ids{1}, Stopped, LosesLatest, false},
		{"witness, other node dead", 3, core.Majority(2), changes{witnessed, dead(2)}, quiesced, ids{1}, Stopped, LosesLatest, false},
		{"witness, other lags", 3, core.Majority(2), changes{witnessed}, progress(voter(1), lagging(2), voter(3)), ids{1}, Stopped, LosesLatest, false},
		{"witness has voted, and the leader stalls", 3, core.Majority(2), changes{witnessed, disk(1, core.DiskStalled)}, lone, nil, Stopped, LosesNothing, false},
		{"witness has voted", 3, core.Majority(2), changes{witnessed}, lone, ids{1}, Stopped, LosesLatest, false},
		{"witness, leader does not answer", 3, core.Majority(2), changes{witnessed}, nil, ids{1}, Serving, LosesUnknown, true},
		{"two sites", 5, core.Majority(4), changes{witnessed}, progress(voter(1), voter(2), voter(3), inFlight(4), voter(5)),
			ids{1, 2}, Serving, LosesNothing, false},
		{"two sites, one lags", 5, core.Majority(4), changes{witnessed}, progress(voter(1), voter(2), lagging(3), lagging(4), voter(5)),
			ids{1, 2}, Stopped, LosesLatest, false},
		{"minimum of zones", 3, zonal, changes{racks("aab")}, quiesced, ids{3}, ReadOnly, LosesNothing, false},
		{"a quorum in one zone", 5, quorum, changes{racks("aabcc")}, progress(voter(1), voter(2), inFlight(3)), ids{1, 2}, Stopped, LosesLatest, false},

		{"in-sync set of two", 3, kafka, changes{outOfSync(3)}, quiesced, ids{1}, ReadOnly, LosesNothing, false},
		{"in-sync set of one", 3, mirror, changes{outOfSync(2), outOfSync(3)}, quiesced, ids{1}, Stopped, LosesLatest, false},
		{"mirror about to be removed", 5, core.Mirror(2, core.FlushEach), nil, progress(voter(1), lagging(2)), ids{1}, Stopped, LosesLatest, false},
		{"damaged mirror", 3, core.Mirror(2, core.FlushEach), nil, damaged, ids{1}, Stopped, LosesLatest, false},
		{"unclean election", 3, unclean, changes{outOfSync(2)}, quiesced, ids{1}, Serving, LosesLatest, false},
		{"asynchronous master", 3, core.Primary(3, core.FlushLazy), nil, quiesced, ids{1}, ReadOnly, LosesLatest, false},
		{"asynchronous master may have lost power", 3, core.Primary(2, core.FlushLazy), changes{dead(1)}, nil, ids{2}, Stopped, LosesLatest, true},
		{"asynchronous master has flushed", 3, core.Primary(2, core.FlushEach), changes{dead(1)}, nil, ids{2}, Stopped, LosesNothing, true},
		{"asynchronous master is damaged", 3, core.Primary(3, core.FlushEach), nil, &core.Survey{Leads: true, Damaged: []core.DiskID{1}},
			ids{2}, Serving, LosesLatest, false},
		{"asynchronous master has moved", 3, core.Primary(3, core.FlushEach), nil, &core.Survey{}, ids{2}, Serving, LosesUnknown, true},
		{"asynchronous slaves", 5, core.Primary(3, core.FlushLazy), nil, quiesced, ids{2, 3}, Serving, LosesNothing, false},
	} {
		w := world{nodes: cluster(c.nodes, 1)}
		w.s = kept(c.policy, w.nodes, 0)
		for _, change := range c.changes {
			change(&w)
		}
		o := NewOutlook(w.nodes)
		f := o.Forecast(w.s, c.leader, c.failed)
		if f.Service != c.service || f.Loses != c.loses || f.Unknown != c.unknown {
			t.Errorf("%s: got %+v, want service %d, loses %d, unknown %v", c.name, f, c.service, c.loses, c.unknown)
		}
		p := o.Promise(w.s, c.leader)
		for _, n := range w.nodes {
			f := o.Forecast(w.s, c.leader, ids{n.Node})
			if f.Loses > p.Loses || f.Service < p.Next || f.Service < Serving && p.Survives > 0 {
				t.Errorf("%s: %+v promises more than the forecast for node %d: %+v", c.name, p, n.Node, f)
			}
		}
	}
}

// TestLearnersDoNotStopAGrowingGroup also covers the opposite: without a leader they may stand for replaced voters.
func TestLearnersDoNotStopAGrowingGroup(t *testing.T) {
	w := world{nodes: cluster(3, 1)}
	w.s = kept(core.Majority(3), w.nodes, 0)
	outOfSync(2)(&w)
	outOfSync(3)(&w)
	o := NewOutlook(w.nodes)
	if got := o.Service(w.s); got != Serving {
		t.Errorf("with a leader: %d", got)
	}
	if got := o.Promise(w.s, &core.Survey{}); got.Now != Stopped {
		t.Errorf("after the leader stepped down: %+v", got)
	}
}
