package admin

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
)

type ongoing = kmsg.ListPartitionReassignmentsResponseTopicPartition

// nodes are five brokers, of which the fifth is dead.
func nodes() []core.NodeInfo {
	ns := make([]core.NodeInfo, 5)
	for i := range ns {
		ns[i] = core.NodeInfo{Peer: core.Peer{Node: core.NodeID(i + 1)}, Alive: i < 4}
	}
	return ns
}

// stream has copies on nodes; the first leads, and those with a minus are not in sync.
func stream(copies int, on ...int) *core.Stream {
	s := &core.Stream{ID: 7, Leader: core.NodeID(max(on[0], -on[0]))}
	s.Name, s.Policy = "kafka/t/0", core.InSync(copies, 1, core.FlushLazy)
	for _, n := range on {
		s.Members = append(s.Members, core.Member{Node: core.NodeID(max(n, -n)), InSync: n > 0})
	}
	return s
}

func moving(s *core.Stream, from, to []core.NodeID) *core.Stream {
	s.From, s.At, s.To = from, to, to
	return s
}

func TestAReassignmentIsToldAsKafkaTellsIt(t *testing.T) {
	for name, c := range map[string]struct {
		s    *core.Stream
		want *ongoing
	}{
		"none": {stream(2, 1, 2), nil},
		"one replica for another": {moving(stream(2, 2, -3, 1), []core.NodeID{1, 2}, []core.NodeID{2, 3}),
			&ongoing{Replicas: []int32{2, 3, 1}, AddingReplicas: []int32{3}, RemovingReplicas: []int32{1}}},
		"more replicas": {moving(stream(3, 1, 2, -3), []core.NodeID{1, 2}, []core.NodeID{1, 2, 3}),
			&ongoing{Replicas: []int32{1, 2, 3}, AddingReplicas: []int32{3}, RemovingReplicas: []int32{}}},
		"only another order": {moving(stream(2, 2, 1), []core.NodeID{1, 2}, []core.NodeID{2, 1}), nil},
		"on its way back": {moving(stream(2, 1, 2, 3), []core.NodeID{1, 2}, []core.NodeID{1, 2}),
			&ongoing{Replicas: []int32{1, 2, 3}, AddingReplicas: []int32{}, RemovingReplicas: []int32{3}}},
	} {
		if got := ongoingReassignment(c.s); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, not %+v", name, got, c.want)
		}
	}
}

func TestATargetIsCheckedAsKafkaChecksIt(t *testing.T) {
	way := func() *core.Stream {
		return moving(stream(2, 2, -3, 1), []core.NodeID{1, 2}, []core.NodeID{2, 3})
	}
	for name, c := range map[string]struct {
		s      *core.Stream
		to     []int32
		resize bool
		want   string
	}{
		"other nodes":          {stream(2, 1, 2), []int32{3, 4}, true, "[3 4] 2"},
		"more":                 {stream(1, 1), []int32{1, 2, 3}, true, "[1 2 3] 3"},
		"fewer":                {stream(3, 1, 2, 3), []int32{2}, false, "38 The replication factor is changed from 3 to 1"},
		"fewer than it wants":  {stream(3, 1), []int32{2}, true, "[2] 3"},
		"a dead replica stays": {stream(2, 1, -5), []int32{5, 1}, true, "[5 1] 2"},
		"a dead broker": {stream(2, 1, 2), []int32{1, 5}, true,
			"39 The manual partition assignment includes broker 5, which is not alive."},
		"no broker": {stream(2, 1, 2), []int32{9, 1}, true,
			"39 The manual partition assignment includes broker 9, but no such broker is registered."},
		"one twice": {stream(2, 1, 2), []int32{2, 1, 2}, true,
			"39 The manual partition assignment includes the broker 2 more than once."},
		"nobody": {stream(2, 1, 2), []int32{}, true,
			"39 The manual partition assignment includes an empty replica list."},
		"cancelled":                       {way(), nil, true, "[1 2] 2"},
		"cancelled without a cause":       {stream(2, 1, 2), nil, true, "85 "},
		"another while one is on its way": {way(), []int32{4, 1}, false, "[4 1] 2"},
	} {
		to, copies, err := reassignmentTarget(c.s, nodes(), c.to, c.resize)
		got := fmt.Sprint(to, copies)
		if r, ok := err.(*errcode.Error); ok {
			got = fmt.Sprint(r.Code, " ", r.Message)
		}
		if got != c.want {
			t.Errorf("%s: %s, not %s", name, got, c.want)
		}
	}
}

func TestElectionsAreRefusedAsKafkaRefusesThem(t *testing.T) {
	led := func(s *core.Stream, by core.NodeID) *core.Stream { s.Leader = by; return s }
	for name, c := range map[string]struct {
		s                  *core.Stream
		preferred, unclean int16
	}{
		"the first replica leads":   {stream(2, 1, 2), errcode.ElectionNotNeeded, errcode.ElectionNotNeeded},
		"the second leads":          {led(stream(2, 1, 2), 2), 0, errcode.ElectionNotNeeded},
		"the first is not in sync":  {led(stream(2, -1, 2), 2), errcode.PreferredLeaderNotAvailable, errcode.ElectionNotNeeded},
		"the only one in sync died": {led(stream(2, 5, -2), 0), errcode.PreferredLeaderNotAvailable, 0},
		"nobody is there":           {led(stream(1, 5), 0), errcode.PreferredLeaderNotAvailable, errcode.EligibleLeadersNotAvailable},
		"the dead is held to lead":  {stream(2, 5, -2), errcode.ElectionNotNeeded, 0},
	} {
		code := func(err error) int16 {
			if r, ok := err.(*errcode.Error); ok {
				return r.Code
			}
			return 0
		}
		_, one := planPreferredElection(c.s, nodes())
		cs, other := planUncleanElection(c.s, nodes())
		if code(one) != c.preferred || code(other) != c.unclean {
			t.Errorf("%s: preferred %v, unclean %v", name, one, other)
		}
		if n := len(cs); n > 0 && *cs[n-1].Alter.Policy != c.s.Policy {
			t.Errorf("%s: the topic's rule is another afterwards: %+v", name, cs[n-1].Alter.Policy)
		}
	}
}
