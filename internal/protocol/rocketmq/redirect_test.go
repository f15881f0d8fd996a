package rocketmq_test

import (
	"io"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

// threeNodes serves node 1 of three.
func threeNodes(t *testing.T, mode topology.Mode) *Server {
	return Simulate(t, Options{Default: topology.GroupConf{Mode: mode}}, fronttest.Nodes(3))
}

func changeSelf(s *Server, change func(*core.NodeInfo)) {
	nodes := s.Broker.Cluster().Nodes()
	change(&nodes[0])
	s.Broker.SetNodes(nodes)
}

func isolate(t *testing.T, s *Server) *front.Reach {
	changeSelf(s, func(n *core.NodeInfo) { n.Doubted = true })
	s.Await(t, "the node to notice", func() bool { return s.Available.Reach() != nil })
	return s.Available.Reach()
}

// redirectLast waits until the newest connection is stranded, and redirects it.
func redirectLast(t *testing.T, s *Server, r *front.Reach) {
	s.Await(t, "the client to be stranded", func() (stranded bool) {
		c := s.Last.Load()
		c.Locked(func(now core.Now) {
			if stranded = c.Stranded(now, r); stranded {
				c.Redirect(now, r)
			}
		})
		return stranded
	})
}

func TestIsolatedNodeSendsClientsOfADLedgerGroupElsewhere(t *testing.T) {
	s := threeNodes(t, topology.ModeDLedger)
	r := s.Dial(t)
	WantCode(t, r.Produce("t", 0, "", "before"), wire.Success)
	s.Hang("t", 0)
	r.Send(wire.SendMessageV2, 0, Fields{"b": "t", "e": 0}, "in progress when the node is cut off")
	reach := isolate(t, s)
	redirectLast(t, s, reach)
	WantCode(t, r.Next(), wire.ServiceNotAvailable)
	late := s.Sim.Hung.Appends[0]
	late.To.Appended(late.Token, core.Appended{}, nil) // a second response would be read instead of the next one
	WantCode(t, r.Produce("t", 0, "", "after"), wire.ServiceNotAvailable)

	r.Send(wire.PullMessage, 0, Fields{"consumerGroup": "g", "topic": "t", "queueId": 1, "queueOffset": 0,
		"sysFlag": wire.PullSuspend | wire.PullSubscription, "subscription": "*", "suspendTimeoutMillis": 60_000}, "")
	redirectLast(t, s, reach)
	WantCode(t, r.Next(), wire.PullNotFound)

	r.Send(wire.PopMessage, 0, Fields{"consumerGroup": "g", "topic": "t", "queueId": 1, "pollTime": 60_000}, "")
	redirectLast(t, s, reach)
	WantCode(t, r.Next(), wire.PollingTimeout)

	names := s.Dial(t)
	WantCode(t, names.Ask(wire.TopicRoute, Fields{"topic": "t"}, ""), wire.Success)
	redirectLast(t, s, reach)
	if _, err := names.Conn.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("NameServer connection: got %v, want it closed", err)
	}
}

func TestSendToAQueueThatWaitsForItsFailedMasterIsRejectedAtOnce(t *testing.T) {
	s := threeNodes(t, topology.ModeSingle)
	s.MakeTopic(t, "t", 1)
	nodes := s.Broker.Cluster().Nodes()
	nodes[1].Alive = false
	s.Broker.SetNodes(nodes)
	s.Await(t, "the failure of node 2", func() bool { return !s.Available.Alive(2) })
	q := s.Store.Queue("t", "broker-1", 0)
	for home, want := range map[core.NodeID]int{2: wire.ServiceNotAvailable, 3: wire.Success} {
		leaderless := *q.Stream.Load()
		leaderless.Leader, leaderless.Home = 0, home
		q.Stream.Store(&leaderless)
		WantCode(t, s.Dial(t).Produce("t", 0, "", "message"), want) // the fake log accepts whatever reaches it
	}
}

func TestIsolatedMasterKeepsServingItsOwnQueues(t *testing.T) {
	s := threeNodes(t, topology.ModeSingle)
	r := s.Dial(t)
	WantCode(t, r.Produce("t", 0, "", "before"), wire.Success)
	WantCode(t, r.Ask(wire.HeartBeat, nil, Heartbeat("c", "g", "t")), wire.Success)
	isolate(t, s)
	WantCode(t, r.Produce("t", 0, "", "after"), wire.Success)
	if _, ms := r.Pull("t", 0, 0, nil); len(ms) != 2 {
		t.Errorf("pulled %d messages, want 2", len(ms))
	}
	WantCode(t, r.Ask(wire.ConsumerList, Fields{"consumerGroup": "g"}, ""), wire.SystemError)
}

func TestStalledMasterRefusesSendsOnlyIfAnotherMasterHasTheTopic(t *testing.T) {
	s := threeNodes(t, topology.ModeSingle)
	r := s.Dial(t)
	WantCode(t, r.Produce("everywhere", 0, "", "m"), wire.Success)
	WantCode(t, r.Ask(wire.CreateTopic, Fields{"topic": "here", "readQueueNums": 1, "writeQueueNums": 1, "perm": 6,
		"topicFilterType": "SINGLE_TAG"}, ""), wire.Success)
	changeSelf(s, func(n *core.NodeInfo) { n.Health = core.Health{Demoted: true, Disk: core.DiskStalled} })
	s.Await(t, "the node to notice", func() bool { return s.Available.MasterStalled(s.BrokerQueue("here").Stream.Load()) })
	WantCode(t, r.Produce("everywhere", 0, "", "m"), wire.ServiceNotAvailable)
	WantCode(t, r.Produce("here", 0, "", "m"), wire.Success)
	for _, topic := range []string{"everywhere", "here"} {
		for _, q := range s.Gateway.Route(topic, s.Addr).Queues {
			if got, want := q.Perm&wire.PermWrite != 0, topic == "here" || q.Broker != "broker-1"; got != want {
				t.Errorf("topic %s at %s: writable = %v", topic, q.Broker, got)
			}
		}
	}
}
