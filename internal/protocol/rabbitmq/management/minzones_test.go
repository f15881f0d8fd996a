package management

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/wire"
)

func TestQueueBelowItsMinimumOfZonesIsNotDown(t *testing.T) {
	st := &core.Stream{Leader: 1, Definition: core.Definition{Policy: core.Majority(3).WithMinZones(2)}}
	var nodes []core.NodeInfo
	for i, rack := range []string{"west", "west", "east"} {
		id, disk := core.NodeID(i+1), core.DiskID(i+1)
		nodes = append(nodes, core.NodeInfo{Peer: core.Peer{Node: id, Disk: disk}, Rack: rack, Alive: rack == "west", Voter: true})
		st.Members = append(st.Members, core.Member{Node: id, Disk: disk, InSync: true})
	}
	if got := stateOf(st, forecast.NewOutlook(nodes)); got != "read_only" {
		t.Errorf("got state %q", got)
	}
}

// The minimum is a policy key. Like any unknown queue argument, this one is accepted, as in RabbitMQ.
func TestUnknownZoneArgumentDoesNotFailADeclaration(t *testing.T) {
	m := &wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table(nil).PutString("x-trine-min-zones", "2")}
	for _, kind := range []string{"classic", "quorum", "stream"} {
		if err := declare.Queue(m, kind, declare.Subject{}); err != nil {
			t.Errorf("%s: got %v", kind, err)
		}
	}
}
