package rocketmq_test

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

const truncatedQueue = "rocket/t/broker-1/0"

// serveWithBacklog returns a broker whose topic "t" has one queue with five messages.
func serveWithBacklog(t *testing.T) (*Server, *Client) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	r.Fill("t", 1, 5)
	return s, r
}

func commitAt(r *Client, at int) {
	r.T.Helper()
	WantCode(r.T, r.Ask(wire.UpdateConsumerOffset, Fields{"consumerGroup": "cg", "topic": "t", "queueId": 0, "commitOffset": at}, ""), wire.Success)
}

func wantOffset(r *Client, want int64) {
	r.T.Helper()
	if c := r.Ask(wire.QueryConsumerOffset, Fields{"consumerGroup": "cg", "topic": "t", "queueId": 0}, ""); c.Int("offset", -1) != want {
		r.T.Fatalf("got offset %s (%s), want %d", c.Get("offset"), c.Remark, want)
	}
}

func wantMoved(r *Client, from int, to int64) {
	r.T.Helper()
	if c, _ := r.Pull("t", 0, from, nil); c.Code != wire.PullOffsetMoved || c.Int("nextBeginOffset", -1) != to {
		r.T.Fatalf("pull from %d: got code %d and offset %s, want a move to %d", from, c.Code, c.Get("nextBeginOffset"), to)
	}
}

func TestGroupResumesWhereItsQueueWasTruncated(t *testing.T) {
	s, r := serveWithBacklog(t)
	commitAt(r, 5)
	s.Broker.Truncate(truncatedQueue, 2)
	r.Fill("t", 1, 6)
	s.Broker.Truncate(truncatedQueue, 7) // the first truncation still applies
	wantOffset(r, 2)
	r.WantPulled(2, 5)
	commitAt(r, 7)
	wantOffset(s.Beside(t, Options{}).Dial(t), 7)
}

func TestStoredOffsetOfAnIdleGroupIsCorrectedAfterATruncation(t *testing.T) {
	s, r := serveWithBacklog(t)
	commitAt(r, 5)
	s.Broker.Truncate(truncatedQueue, 2)
	s.Await(t, "the corrected offset", func() bool { at, _ := s.Offsets.Committed("cg", s.Store.Queue("t", "broker-1", 0)); return at == 2 })
	r.Fill("t", 1, 6)
	wantMoved(r, 5, 2)
}

func TestRunningConsumerIsMovedBackAfterATruncation(t *testing.T) {
	s, r := serveWithBacklog(t)
	r.WantPulled(0, 5)
	commitAt(r, 1)
	s.Broker.Truncate(truncatedQueue, 2)
	r.Fill("t", 1, 6)
	for _, r := range []*Client{r, s.Beside(t, Options{}).Dial(t)} { // on its old connection, and on another node
		commitAt(r, 5) // the client's timer commits what it had consumed before
		wantOffset(r, 2)
		wantMoved(r, 5, 2)
	}
	r.WantPulled(2, 6)
	r.WantPulled(5, 3)
}

func TestBroadcastConsumerIsMovedBackAfterATruncation(t *testing.T) {
	s, r := serveWithBacklog(t)
	r.WantPulled(0, 5)
	s.Broker.Truncate(truncatedQueue, 2)
	r.Fill("t", 1, 1)
	wantMoved(s.Dial(t), 5, 2) // a new connection reveals its history only by an offset beyond the end
	r.Fill("t", 1, 5)
	wantMoved(r, 5, 2)
}

func TestPopConsumerResumesWhereItsQueueWasTruncated(t *testing.T) {
	for name, consume := range map[string]func(*Server, *Client){
		"popped":              func(_ *Server, r *Client) { popFrom(r, "t", nil) },
		"due again, in order": func(_ *Server, r *Client) { popFrom(r, "t", Fields{"order": true, "invisibleTime": 0}) },
		"pulled":              func(_ *Server, r *Client) { commitAt(r, 5) },
		"moved by an operator": func(s *Server, r *Client) {
			popFrom(r, "t", Fields{"maxMsgNums": 1})
			s.Pop.Seek("cg", map[*topology.Queue]core.Offset{s.Store.Queue("t", "broker-1", 0): 5}, func(error) {})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, r := serveWithBacklog(t)
			consume(s, r)
			s.Broker.Idle()
			s.Broker.Truncate(truncatedQueue, 0)
			r.Fill("t", 1, 7)
			_, ms := popFrom(r, "t", Fields{"pollTime": 20000, "order": name == "due again, in order"})
			if len(ms) != 7 || slices.ContainsFunc(ms, func(m taken) bool { return m.Reconsumed > 0 }) {
				t.Fatalf("got %v, want the first deliveries of 7 messages", ms)
			}
			for _, m := range ms {
				WantCode(t, settleMessage(r, wire.AckMessage, "t", m, nil), wire.Success)
			}
			if _, ms := popFrom(s.Beside(t, Options{}).Dial(t), "t", Fields{"pollTime": 200}); len(ms) > 0 {
				t.Errorf("another node delivered %v again", texts(ms))
			}
		})
	}
}

func TestDelayedMessagesAreDeliveredAfterTheirLevelWasTruncated(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	for i := range 2 {
		WantCode(t, r.Produce("t", 0, wire.PropDelay+"\x011\x02", "delayed"), wire.Success)
		level := s.Store.Queue(topology.ScheduleTopic, "broker-1", 0)
		s.Await(t, fmt.Sprint("delayed message ", i), func() bool {
			_, ms := r.Pull("t", 0, i, nil)
			at, _ := s.Offsets.Committed(topology.ScheduleReader, level)
			return len(ms) == 1 && at == 1
		})
		s.Broker.Truncate(level.Name, 0)
	}
}

func TestPopConsumerReadsFromTheSlaveWhileTheMasterIsDown(t *testing.T) {
	s := ServeOn(t, fronttest.New(fronttest.RealTime(), fronttest.Nodes(2)), Options{})
	nodes := slices.Clone(s.Broker.Cluster().Nodes())
	nodes[1].Addresses = map[string]string{topology.AddressName: "127.0.0.2:10911"}
	s.Broker.SetNodes(nodes)
	r := s.Dial(t)
	WantCode(t, r.Ask(wire.UpdateBrokerConfig, nil, "brokerRole=SYNC_MASTER"), wire.Success)
	s.MakeTopic(t, "t", 1)
	s.MakeTopic(t, "slave", 1)
	r.Fill("t", 1, 1)
	WantCode(t, r.Produce("slave", 0, "", "from the slave"), wire.Success)
	s.Broker.Diverge(truncatedQueue, "rocket/slave/broker-1/0")
	nodes[0].Alive = false
	s.Broker.SetNodes(nodes)
	s.Await(t, "the master's failure", func() bool { return s.Available.SlavesOnly(s.Store.Queue("t", "broker-1", 0).Stream.Load()) })
	if _, ms := popFrom(r, "t", nil); !slices.Equal(texts(ms), []string{"from the slave"}) {
		t.Errorf("got %v", texts(ms))
	}
}

func TestWipedBrokerAcceptsSendsAndIsWritableAfterItsRestart(t *testing.T) {
	s, r := serveWithBacklog(t)
	WantCode(t, r.Ask(wire.WipeWritePerm, Fields{"brokerName": "broker-1"}, ""), wire.Success)
	writable := func() bool { return s.Gateway.Route("t", s.Addr).Queues[0].Perm&wire.PermWrite != 0 }
	s.Await(t, "a read-only route", func() bool { return !writable() })
	WantCode(t, r.Produce("t", 0, "", "sent with a cached route"), wire.Success)
	s.Beside(t, Options{})
	s.Await(t, "a writable route", writable)
}
