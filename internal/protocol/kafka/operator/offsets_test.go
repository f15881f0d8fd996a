package operator

import (
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/kafka/groups"
	"trine/internal/protocol/kafka/kafkatest"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/service/monitor"
)

func TestOffsetsThatWereSetAreListedUntilTheGroupIsDeleted(t *testing.T) {
	node := kafkatest.NewNode(t)
	coordinators := groups.New(groups.Config{Node: node.Node, Topics: node.Topics.Registry, Settings: new(settings.GroupStore)})
	t.Cleanup(coordinators.Close)
	node.Observers = append(node.Observers, coordinators.PartitionChanged)
	m := NewMonitor(Config{Node: node.Node, Topics: node.Topics, Groups: coordinators})
	node.Create("t")
	positions := []monitor.Progress{{Topic: "t", Offset: new(core.Offset(3))}}
	if err := m.SetOffsets(t.Context(), "g", positions); core.KindOf(err) != core.Unavailable {
		t.Fatalf("without a coordinator: got %v", err)
	}
	if err := m.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	node.Eventually("the coordinator", func() bool { return m.SetOffsets(t.Context(), "g", positions) == nil })
	if listed, err := m.Groups(t.Context()); err != nil || len(listed) != 1 || *listed[0].Partitions[0].Offset != 3 {
		t.Fatalf("got %+v and error %v, want one group with offset 3", listed, err)
	}
	if err := m.DeleteGroup(t.Context(), "g"); err != nil {
		t.Fatal(err)
	}
	if listed, err := m.Groups(t.Context()); err != nil || len(listed) > 0 {
		t.Errorf("after the deletion: got %+v and error %v", listed, err)
	}
}
