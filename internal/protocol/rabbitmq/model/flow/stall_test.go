package flow

import (
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/service/auth/authtest"
	"trine/internal/util/memory"
)

func stopMajority(n []core.NodeInfo) { n[1].Alive, n[2].Alive = false, false }

// throttle tells the connection that its socket is not read, and lets some time pass.
func (f *fixture) throttle(d core.Time) {
	f.SetPace(f.Now(), socket.Paused)
	f.advance(d)
}

func TestQueueThatIsDownRefusesMessagesAtItsLimit(t *testing.T) {
	run(t, func(f *fixture) {
		q := f.queue("q", 1, 2, 3)
		f.changeNodes(stopMajority)
		f.publish("a", confirmed, q)
		f.throttle(StallCheckInterval)
		authtest.Equal(t, "error below the limit", f.publish(body(stalledQueueBytesMax), confirmed, q), nil)
		authtest.Equal(t, "bytes of the connection", f.owed, 0)
		authtest.Equal(t, "error at the limit", f.publish("b", confirmed, q), error(ErrQueueDown))
		authtest.Equal(t, "error of an append", f.CheckAppend(f.now, q), error(ErrQueueDown))
		authtest.Equal(t, "log after a refusal", f.log.Messages(), "")
		f.publish("c", unconfirmed, q)
		authtest.Equal(t, "a loss is logged", strings.Contains(f.log.Messages(), "queue is unavailable"), true)
		f.finishAll()
		f.publish("d", confirmed, q)
		authtest.Equal(t, "messages", f.submitted, []string{"a", "x", "d"})
	})
}

func TestSlowQueuesShareASmallLimit(t *testing.T) {
	run(t, func(f *fixture) {
		const size = slowBytesMax * 2 / 3
		a, b := f.queue("a", 1), f.queue("b", 1)
		f.publish(body(size), unconfirmed, a)
		f.publish(body(size), unconfirmed, b)
		f.throttle(slowAfter - StallCheckInterval)
		authtest.Equal(t, "messages of the connection at first", f.owed/size, 2)
		f.advance(20 * core.Second)
		authtest.Equal(t, "messages of the connection later", f.owed/size, 1)
		authtest.Equal(t, "error of another message", f.publish("c", confirmed, a), nil)
	})
}

func TestBodyOfAFanoutIsChargedOnceUntilItsLastResult(t *testing.T) {
	run(t, func(f *fixture) {
		const size = copyBytesMax / 2
		f.publish(body(size), unconfirmed, f.queue("a", 1), f.queue("b", 1), f.queue("c", 1), f.queue("d", 1))
		for _, g := range slices.Collect(f.batch.All)[1:] {
			authtest.Equal(t, "bodies of the connection", f.owed/size, 1)
			f.finish(g)
		}
		f.SocketClosed()
		authtest.Equal(t, "bodies in the account after the close", f.node.account.Used(memory.Requests)/size, 1)
	})
}

func TestAvailabilityOfAQuorumQueue(t *testing.T) {
	type nodes = []core.NodeInfo
	for name, test := range map[string]struct {
		fail       func(nodes)
		soon, late availability
	}{
		"busy":                {func(nodes) {}, queueSlow, queueSlow},
		"failed follower":     {func(n nodes) { n[2].Alive = false }, queueSlow, queueSlow},
		"failed leader":       {func(n nodes) { n[1].Alive = false }, queueInterrupted, queueDown},
		"silent leader":       {func(n nodes) { n[1].Silent = true }, queueInterrupted, queueDown},
		"stalled leader disk": {func(n nodes) { n[1].Health.Disk = core.DiskStalled }, queueInterrupted, queueDown},
		"no majority":         {stopMajority, queueDown, queueDown},
		"isolated":            {func(n nodes) { n[0].Doubted, n[1].Silent, n[2].Silent = true, true, true }, queueSlow, queueSlow},
	} {
		run(t, func(f *fixture) {
			q := f.queue("q", 2, 1, 3)
			f.changeNodes(test.fail)
			state := readClusterState(f.broker.Cluster(), 0)
			authtest.Equal(t, name+" after 9 s", state.availability(q, 9*core.Second), test.soon)
			authtest.Equal(t, name+" after 10 s", state.availability(q, 10*core.Second), test.late)
		})
	}
}
