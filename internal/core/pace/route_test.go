package pace

import (
	"slices"
	"testing"

	"trine/internal/core"
)

// connectionsOf returns the connections that m is sent on.
func connectionsOf(m core.Message, bulk int) (connections []int) {
	Route(LaneOf(m), m, bulk, func(c int, _ core.Message) { connections = append(connections, c) })
	return connections
}

func TestBulkMessagesAboutAStreamShareAConnection(t *testing.T) {
	for bulk := 1; bulk <= BulkMax; bulk++ {
		for id := core.StreamID(1); id < 50; id++ {
			all := []core.Message{
				&core.Replicate{Stream: id, Type: core.RepAppend},
				&core.Replicate{Stream: id, Type: core.RepCheckpoint, Checkpoint: &core.Checkpoint{}},
				&core.Filled{Stream: id}, &core.Lends{Stream: id},
				&core.Holds{Leads: []core.Lead{{Stream: id}}}, &core.Held{Streams: []core.StreamID{id}},
			}
			for i, b := range []core.Body{
				&core.Enter{Stream: id}, &core.AttachAsk{Attach: core.Attach{Stream: id}}, &core.SettleAsk{Stream: id},
				&core.CreditAsk{Credit: core.Credit{Stream: id}}, &core.DetachAsk{Stream: id},
				&core.Adoption{Stream: id}, &core.TrackRequest{Stream: id},
			} {
				all = append(all, &core.Request{ID: uint64(i), Body: b})
			}
			for _, m := range all {
				if got, want := connectionsOf(m, bulk), []int{1 + Bucket(id, bulk)}; !slices.Equal(got, want) {
					t.Fatalf("%d connections, stream %d: %+v uses %v, want %v", bulk, id, m, got, want)
				}
			}
			if got := connectionsOf(&core.Replicate{Stream: id, Type: core.RepVote}, bulk); !slices.Equal(got, []int{0}) {
				t.Fatalf("a vote uses %v", got)
			}
		}
	}
}

func TestMessagesAboutSeveralStreamsAreSplit(t *testing.T) {
	var holds core.Holds
	var held core.Held
	for id := core.StreamID(2); id < 30; id++ {
		holds.Leads, held.Streams = append(holds.Leads, core.Lead{Stream: id}), append(held.Streams, id)
	}
	for _, m := range []core.Message{&holds, &held} {
		var sent []core.StreamID
		Route(core.LaneBulk, m, 3, func(connection int, part core.Message) {
			from := len(sent)
			switch part := part.(type) {
			case *core.Holds:
				for _, l := range part.Leads {
					sent = append(sent, l.Stream)
				}
			case *core.Held:
				sent = append(sent, part.Streams...)
			}
			for _, id := range sent[from:] {
				if want := 1 + Bucket(id, 3); connection != want {
					t.Errorf("%T: stream %d is on connection %d, want %d", m, id, connection, want)
				}
			}
		})
		if slices.Sort(sent); !slices.Equal(sent, held.Streams) {
			t.Errorf("%T: sent streams %v, want %v", m, sent, held.Streams)
		}
	}
}

func TestEvenlySpacedStreamsUseAllBuckets(t *testing.T) {
	for nodes := uint64(1); nodes <= 12; nodes++ {
		var counts [4]int
		for i := range uint64(64) {
			counts[Bucket(2+i*nodes, len(counts))]++
		}
		if slices.Min(counts[:]) < 10 {
			t.Errorf("the streams of one of %d nodes are spread as %v", nodes, counts)
		}
	}
}

func TestProbeUsesEveryBulkConnection(t *testing.T) {
	if got, want := connectionsOf(&core.Probe{}, 3), []int{1, 2, 3}; !slices.Equal(got, want) {
		t.Errorf("got the connections %v, want %v", got, want)
	}
}
