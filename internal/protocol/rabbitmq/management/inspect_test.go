package management

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
)

// slowCore responds to every read after a delay, for a stream with seven messages.
type slowCore struct {
	*fronttest.Broker
	delay time.Duration
}

type slowLog struct {
	front.Log
	delay time.Duration
}

func (c slowCore) Log() front.Log { return slowLog{c.Broker.Log(), c.delay} }

func (l slowLog) Read(_ core.Read, done func([]core.ReadAnswer)) {
	time.AfterFunc(l.delay, func() { done([]core.ReadAnswer{{Err: &core.Error{Kind: core.OutOfRange}, Committed: 7}}) })
}

func TestListWaitsForASlowStreamOnlyWhileItIsHealthy(t *testing.T) {
	for _, c := range []struct {
		name         string
		delay        time.Duration
		leaderSilent bool
		wantMessages int64
		wantWait     time.Duration
	}{
		{"slow", 5 * time.Second, false, 7, 5 * time.Second},
		{"stuck", time.Minute, false, 0, slowQueueWait},
		{"unreachable", time.Minute, true, 0, operations.InspectTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := fronttest.New(fronttest.Nodes(3))
			defer b.Close()
			stream, err := front.Await(t.Context(), func(done func(*core.Stream, error)) {
				b.Streams().Define(core.Definition{Name: "s", Policy: core.Majority(3), At: []core.NodeID{2, 1, 3}}, done)
			})
			if err != nil {
				t.Fatal(err)
			}
			nodes := b.Cluster().Nodes()
			nodes[1].Silent = c.leaderSilent
			b.SetNodes(nodes)
			s := &operations.Service{Front: amqp091.New(slowCore{b, c.delay}, amqp091.Options{Log: slog.New(slog.DiscardHandler)})}
			start := time.Now()
			messages := s.Inspect(t.Context(), []*core.Stream{stream}, slowQueueWait)[stream.ID].Ready
			waited := time.Since(start)
			if messages != c.wantMessages || waited != c.wantWait {
				t.Errorf("%s: got %d messages after %v, want %d after %v", c.name, messages, waited, c.wantMessages, c.wantWait)
			}
		})
	}
}

func TestQueueWithoutALeaderIsListedWithANode(t *testing.T) {
	s := newStage(t, fronttest.Nodes(3))
	members := []core.Member{{Node: 2, Disk: 2}, {Node: 3, Disk: 3}}
	for want, q := range map[string]topology.QueueInfo{
		"trine@node2": {Kind: topology.Quorum, Stream: &core.Stream{Members: members}},
		"trine@node3": {Kind: topology.Classic, Stream: &core.Stream{Members: members, Home: 3}},
	} {
		o := queueAPI{s.api}.basic(&q, s.api.outlook())
		leader, listed := o["leader"]
		if o["node"] != want || leader != nil || !listed {
			t.Errorf("got %v, want node %s and the leader null", o, want)
		}
	}
}
