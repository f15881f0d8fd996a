package rocketmq

import (
	"io"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// threeNodes serves node 1 of three.
func threeNodes(t *testing.T, mode topology.Mode) *served {
	return simulate(t, Options{Default: topology.GroupConf{Mode: mode}}, fronttest.Nodes(3))
}

func (s *served) changeSelf(change func(*core.NodeInfo)) {
	nodes := s.broker.Cluster().Nodes()
	change(&nodes[0])
	s.broker.SetNodes(nodes)
}

func (s *served) isolate(t *testing.T) *front.Reach {
	s.changeSelf(func(n *core.NodeInfo) { n.Doubted = true })
	s.await(t, "the node to notice", func() bool { return s.reach.Load() != nil })
	return s.reach.Load()
}

// redirectLast waits until the newest connection is stranded, and redirects it.
func (s *served) redirectLast(t *testing.T, r *front.Reach) {
	s.await(t, "the client to be stranded", func() (stranded bool) {
		c := s.last.Load()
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
	r := s.raw(t)
	wantCode(t, r.put("t", 0, "", "before"), wire.Success)
	reach := s.isolate(t)
	wantCode(t, r.put("t", 0, "", "after"), wire.ServiceNotAvailable)

	var token uint32
	c := s.last.Load()
	c.Locked(func(core.Now) { // a send that was in progress when the node was cut off
		q := s.queueAt("t", "broker-1", 0)
		token = c.slot(send{Ask: c.Ask(), queue: q, group: s.view.Group(q.Group)})
	})
	s.redirectLast(t, reach)
	wantCode(t, r.next(), wire.ServiceNotAvailable)
	c.Appended(uint64(token), core.Appended{}, nil) // a second answer would be read instead of the next one

	r.send(wire.PullMessage, 0, fields{"consumerGroup": "g", "topic": "t", "queueId": 1, "queueOffset": 0,
		"sysFlag": wire.PullSuspend | wire.PullSubscription, "subscription": "*", "suspendTimeoutMillis": 60_000}, "")
	s.redirectLast(t, reach)
	wantCode(t, r.next(), wire.PullNotFound)

	r.send(wire.PopMessage, 0, fields{"consumerGroup": "g", "topic": "t", "queueId": 1, "pollTime": 60_000}, "")
	s.redirectLast(t, reach)
	wantCode(t, r.next(), wire.PollingTimeout)

	names := s.raw(t)
	wantCode(t, names.ask(wire.TopicRoute, fields{"topic": "t"}, ""), wire.Success)
	s.redirectLast(t, reach)
	if _, err := names.c.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("NameServer connection: got %v, want it closed", err)
	}
}

func TestSendToAQueueThatWaitsForItsFailedMasterIsRejectedAtOnce(t *testing.T) {
	s := threeNodes(t, topology.ModeSingle)
	s.makeTopic(t, "t", 1)
	nodes := s.broker.Cluster().Nodes()
	nodes[1].Alive = false
	s.broker.SetNodes(nodes)
	s.await(t, "the failure of node 2", func() bool { return !s.alive(2) })
	q := s.queueAt("t", "broker-1", 0)
	for home, want := range map[core.NodeID]int{2: wire.ServiceNotAvailable, 3: wire.Success} {
		leaderless := *q.Stream.Load()
		leaderless.Leader, leaderless.Home = 0, home
		q.Stream.Store(&leaderless)
		wantCode(t, s.raw(t).put("t", 0, "", "message"), want) // the fake log accepts whatever reaches it
	}
}

func TestIsolatedMasterKeepsServingItsOwnQueues(t *testing.T) {
	s := threeNodes(t, topology.ModeSingle)
	r := s.raw(t)
	wantCode(t, r.put("t", 0, "", "before"), wire.Success)
	wantCode(t, r.ask(wire.HeartBeat, nil, heartbeat("c", "g", "t")), wire.Success)
	s.isolate(t)
	wantCode(t, r.put("t", 0, "", "after"), wire.Success)
	if _, ms := r.get("t", 0, 0, nil); len(ms) != 2 {
		t.Errorf("pulled %d messages, want 2", len(ms))
	}
	wantCode(t, r.ask(wire.ConsumerList, fields{"consumerGroup": "g"}, ""), wire.SystemError)
}

func TestStalledMasterRefusesSendsOnlyIfAnotherMasterHasTheTopic(t *testing.T) {
	s := threeNodes(t, topology.ModeSingle)
	r := s.raw(t)
	wantCode(t, r.put("everywhere", 0, "", "m"), wire.Success)
	wantCode(t, r.ask(wire.CreateTopic, fields{"topic": "here", "readQueueNums": 1, "writeQueueNums": 1, "perm": 6,
		"topicFilterType": "SINGLE_TAG"}, ""), wire.Success)
	s.changeSelf(func(n *core.NodeInfo) { n.Health = core.Health{Demoted: true, Disk: core.DiskStalled} })
	s.await(t, "the node to notice", func() bool { return s.stalled.Load() != nil })
	wantCode(t, r.put("everywhere", 0, "", "m"), wire.ServiceNotAvailable)
	wantCode(t, r.put("here", 0, "", "m"), wire.Success)
	for _, topic := range []string{"everywhere", "here"} {
		for _, q := range s.Route(topic, s.addr).Queues {
			if got, want := q.Perm&wire.PermWrite != 0, topic == "here" || q.Broker != "broker-1"; got != want {
				t.Errorf("topic %s at %s: writable = %v", topic, q.Broker, got)
			}
		}
	}
}
