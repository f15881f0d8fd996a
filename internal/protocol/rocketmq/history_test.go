package rocketmq

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

const truncatedQueue = "rocket/t/broker-1/0"

// serveWithBacklog returns a broker whose topic "t" has one queue with five messages.
func serveWithBacklog(t *testing.T) (*served, *raw) {
	s := simulate(t, Options{})
	s.makeTopic(t, "t", 1)
	r := s.raw(t)
	r.fill("t", 1, 5)
	return s, r
}

func (r *raw) commit(at int) {
	r.t.Helper()
	wantCode(r.t, r.ask(wire.UpdateConsumerOffset, fields{"consumerGroup": "cg", "topic": "t", "queueId": 0, "commitOffset": at}, ""), wire.Success)
}

func (r *raw) wantOffset(want int64) {
	r.t.Helper()
	if c := r.ask(wire.QueryConsumerOffset, fields{"consumerGroup": "cg", "topic": "t", "queueId": 0}, ""); c.Int("offset", -1) != want {
		r.t.Fatalf("got offset %s (%s), want %d", c.Get("offset"), c.Remark, want)
	}
}

func (r *raw) wantMoved(from int, to int64) {
	r.t.Helper()
	if c, _ := r.get("t", 0, from, nil); c.Code != wire.PullOffsetMoved || c.Int("nextBeginOffset", -1) != to {
		r.t.Fatalf("pull from %d: got code %d and offset %s, want a move to %d", from, c.Code, c.Get("nextBeginOffset"), to)
	}
}

func (r *raw) wantPulled(from, count int) {
	r.t.Helper()
	if c, ms := r.get("t", 0, from, nil); len(ms) != count {
		r.t.Fatalf("pull from %d: got %d messages (code %d, %s), want %d", from, len(ms), c.Code, c.Remark, count)
	}
}

func TestGroupResumesWhereItsQueueWasTruncated(t *testing.T) {
	s, r := serveWithBacklog(t)
	r.commit(5)
	s.broker.Truncate(truncatedQueue, 2)
	r.fill("t", 1, 6)
	s.broker.Truncate(truncatedQueue, 7) // the first truncation still applies
	r.wantOffset(2)
	r.wantPulled(2, 5)
	r.commit(7)
	s.beside(t, Options{}).raw(t).wantOffset(7)
}

func TestStoredOffsetOfAnIdleGroupIsCorrectedAfterATruncation(t *testing.T) {
	s, r := serveWithBacklog(t)
	r.commit(5)
	s.broker.Truncate(truncatedQueue, 2)
	s.await(t, "the corrected offset", func() bool { at, _ := s.offsets.get("cg", s.queueAt("t", "broker-1", 0)); return at == 2 })
	r.fill("t", 1, 6)
	r.wantMoved(5, 2)
}

func TestRunningConsumerIsMovedBackAfterATruncation(t *testing.T) {
	s, r := serveWithBacklog(t)
	r.wantPulled(0, 5)
	r.commit(1)
	s.broker.Truncate(truncatedQueue, 2)
	r.fill("t", 1, 6)
	for _, r := range []*raw{r, s.beside(t, Options{}).raw(t)} { // on its old connection, and on another node
		r.commit(5) // the client's timer commits what it had consumed before
		r.wantOffset(2)
		r.wantMoved(5, 2)
	}
	r.wantPulled(2, 6)
	r.wantPulled(5, 3)
}

func TestBroadcastConsumerIsMovedBackAfterATruncation(t *testing.T) {
	s, r := serveWithBacklog(t)
	r.wantPulled(0, 5)
	s.broker.Truncate(truncatedQueue, 2)
	r.fill("t", 1, 1)
	s.raw(t).wantMoved(5, 2) // a new connection reveals its history only by an offset beyond the end
	r.fill("t", 1, 5)
	r.wantMoved(5, 2)
}

func TestPopConsumerResumesWhereItsQueueWasTruncated(t *testing.T) {
	for name, consume := range map[string]func(*served, *raw){
		"popped":              func(_ *served, r *raw) { r.pop("t", nil) },
		"due again, in order": func(_ *served, r *raw) { r.pop("t", fields{"order": true, "invisibleTime": 0}) },
		"pulled":              func(_ *served, r *raw) { r.commit(5) },
		"moved by an operator": func(s *served, r *raw) {
			r.pop("t", fields{"maxMsgNums": 1})
			s.pops.Seek("cg", map[*topology.Queue]core.Offset{s.queueAt("t", "broker-1", 0): 5}, func(error) {})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, r := serveWithBacklog(t)
			consume(s, r)
			s.broker.Idle()
			s.broker.Truncate(truncatedQueue, 0)
			r.fill("t", 1, 7)
			_, ms := r.pop("t", fields{"pollTime": 20000, "order": name == "due again, in order"})
			if len(ms) != 7 || slices.ContainsFunc(ms, func(m taken) bool { return m.Reconsumed > 0 }) {
				t.Fatalf("got %v, want the first deliveries of 7 messages", ms)
			}
			for _, m := range ms {
				wantCode(t, r.settle(wire.AckMessage, "t", m, nil), wire.Success)
			}
			if _, ms := s.beside(t, Options{}).raw(t).pop("t", fields{"pollTime": 200}); len(ms) > 0 {
				t.Errorf("another node delivered %v again", texts(ms))
			}
		})
	}
}

func TestDelayedMessagesAreDeliveredAfterTheirLevelWasTruncated(t *testing.T) {
	s := simulate(t, Options{})
	s.makeTopic(t, "t", 1)
	r := s.raw(t)
	for i := range 2 {
		wantCode(t, r.put("t", 0, wire.PropDelay+"\x011\x02", "delayed"), wire.Success)
		level := s.queueAt(topology.ScheduleTopic, "broker-1", 0)
		s.await(t, fmt.Sprint("delayed message ", i), func() bool {
			_, ms := r.get("t", 0, i, nil)
			at, _ := s.offsets.get(topology.ScheduleReader, level)
			return len(ms) == 1 && at == 1
		})
		s.broker.Truncate(level.Name, 0)
	}
}

func TestOpenTransactionIsFoundAfterTheHalfTopicWasTruncated(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic(t, "t", 1)
	r := s.raw(t)
	const props = "TRAN_MSG\x01true\x02PGROUP\x01pg\x02UNIQ_KEY\x01u\x02"
	_, physical, _ := wire.ParseMessageID(func() []byte { a := r.put("t", 0, props, "ended"); return a.Get("msgId") }())
	wantCode(t, r.ask(wire.EndTransaction, fields{"producerGroup": "pg", "commitLogOffset": physical,
		"commitOrRollback": wire.SysRollback}, ""), wire.Success)
	half := s.queueAt(topology.HalfTopic, "broker-1", 0)
	s.await(t, "the stored position", func() bool { at, _ := s.offsets.get(halfGroup, half); return at == 1 })
	s.broker.Truncate(s.queueAt(topology.OpTopic, "broker-1", 0).Name, 0)
	s.broker.Truncate(half.Name, 0)
	wantCode(t, r.put("t", 0, props, "open"), wire.Success)
	s.await(t, "the open transaction", func() bool {
		s.trans.mu.Lock()
		defer s.trans.mu.Unlock()
		h := s.trans.at["broker-1"]
		return h != nil && h.history.Epoch > 0 && len(h.open) == 1
	})
}

func TestPopConsumerReadsFromTheSlaveWhileTheMasterIsDown(t *testing.T) {
	s := serveOn(t, fronttest.New(fronttest.RealTime(), fronttest.Nodes(2)), Options{})
	nodes := slices.Clone(s.broker.Cluster().Nodes())
	nodes[1].Addresses = map[string]string{topology.AddressName: "127.0.0.2:10911"}
	s.broker.SetNodes(nodes)
	r := s.raw(t)
	wantCode(t, r.ask(wire.UpdateBrokerConfig, nil, "brokerRole=SYNC_MASTER"), wire.Success)
	s.makeTopic(t, "t", 1)
	s.makeTopic(t, "slave", 1)
	r.fill("t", 1, 1)
	wantCode(t, r.put("slave", 0, "", "from the slave"), wire.Success)
	s.broker.Diverge(truncatedQueue, "rocket/slave/broker-1/0")
	nodes[0].Alive = false
	s.broker.SetNodes(nodes)
	s.await(t, "the master's failure", func() bool { return s.orphaned(s.queueAt("t", "broker-1", 0).Stream.Load()) })
	if _, ms := r.pop("t", nil); !slices.Equal(texts(ms), []string{"from the slave"}) {
		t.Errorf("got %v", texts(ms))
	}
}

func TestWipedBrokerAcceptsSendsAndIsWritableAfterItsRestart(t *testing.T) {
	s, r := serveWithBacklog(t)
	wantCode(t, r.ask(wire.WipeWritePerm, fields{"brokerName": "broker-1"}, ""), wire.Success)
	writable := func() bool { return s.Route("t", s.addr).Queues[0].Perm&wire.PermWrite != 0 }
	s.await(t, "a read-only route", func() bool { return !writable() })
	wantCode(t, r.put("t", 0, "", "sent with a cached route"), wire.Success)
	s.beside(t, Options{})
	s.await(t, "a writable route", writable)
}
