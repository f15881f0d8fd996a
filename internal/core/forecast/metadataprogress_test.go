package forecast

import (
	"reflect"
	"testing"
	"trine/internal/core"
)

func TestMetadataProgressComesFromItsLeadersSurvey(t *testing.T) {
	for _, tt := range []struct {
		name   string
		voters int
		leader core.NodeID
		survey *core.Survey
		want   MetadataProgress
	}{
		{"no leader", 3, 0, nil, MetadataProgress{}},
		{"one voter", 1, 1, nil, MetadataProgress{Leader: 1}},
		{"no answer", 2, 1, nil, MetadataProgress{Leader: 1, Unknown: true}},
		{"no longer the leader", 3, 1, &core.Survey{}, MetadataProgress{Leader: 1, Unknown: true}},
		{"slow", 3, 1, &core.Survey{Leads: true, Stalled: core.StallLimit - 1}, MetadataProgress{Leader: 1}},
		{"stalled", 3, 1, &core.Survey{Leads: true, Stalled: core.StallLimit}, MetadataProgress{Leader: 1, Stalled: true}},
		{"followers", 3, 1, progress(stuck(1), lagging(2), stuck(3), stuck(4)),
			MetadataProgress{Leader: 1, Lagging: []core.NodeID{2, 3}, Stuck: []core.NodeID{3}}},
	} {
		nodes := cluster(5, 1, 4)
		for i := range nodes {
			nodes[i].Voter, nodes[i].Leads = i < tt.voters, nodes[i].Node == tt.leader
		}
		if got := NewSurveyedOutlook(nodes, func(*core.Stream) *core.Survey { return tt.survey }).Metadata(); !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
	}
}

func TestForecastDoesNotRelyOnMetadataThatLagsOrStalls(t *testing.T) {
	thirdLags := progress(voter(1), voter(2), lagging(3))
	for _, tt := range []struct {
		name     string
		world    world
		metadata *core.Survey
		failed   []core.NodeID
		service  Service
		unknown  bool
	}{
		{"healthy", newWorld(3, core.Mirror(2, core.FlushEach)), quiesced, []core.NodeID{2}, Serving, false},
		{"a lagging voter is needed", newWorld(3, core.Mirror(2, core.FlushEach)), thirdLags, []core.NodeID{2}, Stopped, false},
		{"a lagging voter is not needed", newWorld(3, core.Mirror(2, core.FlushEach)), thirdLags, []core.NodeID{3}, Serving, false},
		{"stalled", newWorld(3, core.Mirror(2, core.FlushEach)), &core.Survey{Leads: true, Stalled: core.StallLimit}, []core.NodeID{3}, Stopped, false},
		{"no survey", newWorld(3, core.Mirror(2, core.FlushEach)), nil, []core.NodeID{3}, Serving, true},
		{"no survey, one replica", newWorld(3, core.Single(core.FlushEach)), nil, []core.NodeID{3}, Serving, false},
		{"no survey, Raft", newWorld(3, core.Majority(3)), nil, []core.NodeID{3}, Serving, true},
		{"no survey, synchronous pair", newWorld(3, core.Pair(2, 1, core.FlushEach)), nil, []core.NodeID{3}, Serving, true},
		{"no survey, asynchronous pair", newWorld(3, core.Primary(2, core.FlushEach)), nil, []core.NodeID{3}, Serving, false},
		{"no survey, in-sync set of one", newWorld(3, core.InSync(1, 1, core.FlushEach)), nil, []core.NodeID{3}, Serving, false},
		{"a sole replica lags", newWorld(3, core.Single(core.FlushEach), elsewhere), thirdLags, nil, Serving, false},
		{"an in-sync follower lags", newWorld(3, core.Mirror(3, core.FlushEach)), thirdLags, nil, Serving, true},
		{"an out-of-sync follower lags", newWorld(3, core.Mirror(3, core.FlushEach), outOfSync(3)), thirdLags, nil, Serving, false},
		{"a Raft follower lags", newWorld(3, core.Majority(3)), thirdLags, nil, Serving, false},
		{"a Raft leader lags", newWorld(3, core.Majority(3), leaderOn(3)), thirdLags, nil, Serving, true},
	} {
		tt.world.nodes[0].Leads = true
		o := NewSurveyedOutlook(tt.world.nodes, func(*core.Stream) *core.Survey { return tt.metadata })
		if f := o.Forecast(tt.world.s, quiesced, tt.failed); f.Service != tt.service || f.Unknown != tt.unknown {
			t.Errorf("%s: got %+v, want the service %d and unknown = %v", tt.name, f, tt.service, tt.unknown)
		}
	}
}
