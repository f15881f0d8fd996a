package core

import (
	"reflect"
	"testing"
)

func TestMetadataProgressComesFromItsLeadersSurvey(t *testing.T) {
	for _, tt := range []struct {
		name   string
		voters int
		leader NodeID
		survey *Survey
		want   MetadataProgress
	}{
		{"no leader", 3, 0, nil, MetadataProgress{}},
		{"one voter", 1, 1, nil, MetadataProgress{Leader: 1}},
		{"no answer", 2, 1, nil, MetadataProgress{Leader: 1, Unknown: true}},
		{"no longer the leader", 3, 1, &Survey{}, MetadataProgress{Leader: 1, Unknown: true}},
		{"slow", 3, 1, &Survey{Leads: true, Stalled: StallLimit - 1}, MetadataProgress{Leader: 1}},
		{"stalled", 3, 1, &Survey{Leads: true, Stalled: StallLimit}, MetadataProgress{Leader: 1, Stalled: true}},
		{"followers", 3, 1, progress(stuck(1), lagging(2), stuck(3), stuck(4)),
			MetadataProgress{Leader: 1, Lagging: []NodeID{2, 3}, Stuck: []NodeID{3}}},
	} {
		nodes := cluster(5, 1, 4)
		for i := range nodes {
			nodes[i].Voter, nodes[i].Leads = i < tt.voters, nodes[i].Node == tt.leader
		}
		if got := NewSurveyedOutlook(nodes, func(*Stream) *Survey { return tt.survey }).Metadata(); !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
	}
}

func TestForecastDoesNotRelyOnMetadataThatLagsOrStalls(t *testing.T) {
	thirdLags := progress(voter(1), voter(2), lagging(3))
	for _, tt := range []struct {
		name     string
		world    world
		metadata *Survey
		failed   []NodeID
		service  Service
		unknown  bool
	}{
		{"healthy", newWorld(3, Mirror(2, FlushEach)), quiesced, []NodeID{2}, Serving, false},
		{"a lagging voter is needed", newWorld(3, Mirror(2, FlushEach)), thirdLags, []NodeID{2}, Stopped, false},
		{"a lagging voter is not needed", newWorld(3, Mirror(2, FlushEach)), thirdLags, []NodeID{3}, Serving, false},
		{"stalled", newWorld(3, Mirror(2, FlushEach)), &Survey{Leads: true, Stalled: StallLimit}, []NodeID{3}, Stopped, false},
		{"no survey", newWorld(3, Mirror(2, FlushEach)), nil, []NodeID{3}, Serving, true},
		{"no survey, one replica", newWorld(3, Single(FlushEach)), nil, []NodeID{3}, Serving, false},
		{"no survey, Raft", newWorld(3, Majority(3)), nil, []NodeID{3}, Serving, true},
		{"no survey, synchronous pair", newWorld(3, Pair(2, 1, FlushEach)), nil, []NodeID{3}, Serving, true},
		{"no survey, asynchronous pair", newWorld(3, Primary(2, FlushEach)), nil, []NodeID{3}, Serving, false},
		{"no survey, in-sync set of one", newWorld(3, InSync(1, 1, FlushEach)), nil, []NodeID{3}, Serving, false},
		{"a sole replica lags", newWorld(3, Single(FlushEach), elsewhere), thirdLags, nil, Serving, false},
		{"an in-sync follower lags", newWorld(3, Mirror(3, FlushEach)), thirdLags, nil, Serving, true},
		{"an out-of-sync follower lags", newWorld(3, Mirror(3, FlushEach), outOfSync(3)), thirdLags, nil, Serving, false},
		{"a Raft follower lags", newWorld(3, Majority(3)), thirdLags, nil, Serving, false},
		{"a Raft leader lags", newWorld(3, Majority(3), leaderOn(3)), thirdLags, nil, Serving, true},
	} {
		tt.world.nodes[0].Leads = true
		o := NewSurveyedOutlook(tt.world.nodes, func(*Stream) *Survey { return tt.metadata })
		if f := o.Forecast(tt.world.s, quiesced, tt.failed); f.Service != tt.service || f.Unknown != tt.unknown {
			t.Errorf("%s: got %+v, want the service %d and unknown = %v", tt.name, f, tt.service, tt.unknown)
		}
	}
}
