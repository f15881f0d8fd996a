//go:build full

package mqttfaults

import (
	"slices"
	"testing"
	"time"
)

// trafficInterval is the time between two messages of a publisher in the small tests.
const trafficInterval = 100 * time.Millisecond

// scenario is a cluster with all kinds of MQTT state.
type scenario struct {
	*cluster
	traffic  *traffic
	wills    *wills
	retained *retained
	clients  []*client // that reconnect
}

func (c *cluster) newScenario(sessions int, interval time.Duration) *scenario {
	c.t.Helper()
	s := &scenario{cluster: c, wills: c.watchWills(), retained: c.retain(60)}
	c.start(slices.Concat(s.wills.addPrompt(4*size, 0), s.wills.addDelayed(size, 0, shortDelay), s.wills.addDelayed(size, 0, time.Hour))...)
	s.traffic = c.startTraffic(sessions, interval)
	s.clients = slices.Concat(s.traffic.clients, s.wills.returning(), []*client{s.retained.writer})
	return s
}

// survive checks that clients continue on the other nodes while a fault lasts. The last fault of a scenario has no
// devices with a will delay, so that the test need not wait for them.
func (s *scenario) survive(f fault, last bool) {
	t := s.t
	t.Helper()
	s.sendHome(s.clients)
	var lost []*client
	if f.kind != pause { // devices that wait for a paused node keep their connections
		lost = s.wills.addLost(4, f.node, 0)
		if s.start(lost...); !last {
			s.start(s.wills.addLost(1, f.node, shortDelay)...)
		}
	}
	if f.kind == isolate {
		lost = nil // their wills arrive when the node returns
	}
	s.await("messages before the fault", s.traffic.progress())
	s.retained.change()
	moving, due := affected(s.traffic.clients, f), willsOf(slices.Concat(lost, affected(s.wills.prompt, f)))

	t.Logf("%.2fs: %v", s.traffic.ledger.Now().Seconds(), f)
	began := time.Now()
	repair := s.inject(f)
	t.Logf("  resumed sessions: %v", s.awaitReturn(moving, began))
	t.Logf("  wills: %v", s.wills.await(due, began))
	s.await("messages during the fault", s.traffic.progress())
	s.await("all clients to leave the faulty node", func() error { return forAll(s.clients, (*client).checkConnected) })
	for node := 1; node <= size; node++ {
		if node != f.node {
			s.await("the retained messages", func() error { return s.retained.check(node, "retained/#") })
		}
	}

	t.Logf("%.2fs: repair", s.traffic.ledger.Now().Seconds())
	repair()
	s.await("messages after the fault", s.traffic.progress())
	returned := max(f.node, 1)
	s.await("the retained messages", func() error { return s.retained.check(returned, "retained/#") })
	s.await("the status of the devices", func() error { return s.wills.checkStatus(returned) })
}

// run injects the faults one after another, and then accounts for all messages.
func (s *scenario) run(faults ...fault) {
	s.t.Helper()
	for i, f := range faults {
		s.survive(f, i == len(faults)-1)
	}
	s.finish()
}

func (s *scenario) finish() {
	s.t.Helper()
	s.finishTraffic(s.traffic)
	s.await("all exchanges to complete", func() error { return forAll(s.clients, (*client).checkSettled) })
	s.wills.await(willsOf(s.wills.lost), time.Now())
	check(s.t, s.wills.checkDelays())
	s.t.Log(s.traffic)
}

func TestSessionsWillsAndRetainedMessagesSurviveNodeFailures(t *testing.T) {
	startCluster(t).newScenario(12, trafficInterval).run(fault{kill, 1}, fault{pause, 2}, fault{isolate, 3}, killAll)
}
