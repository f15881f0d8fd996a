package rocketmq

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/util/memory"
)

// hungStream is a stream whose reads and appends get no response.
type hungStream struct {
	sync.Mutex
	id      core.StreamID
	appends []core.Append
}

type hangingLog struct {
	front.Log
	hung *hungStream
}

func (sim *simulation) Log() front.Log { return hangingLog{sim.Broker.Log(), &sim.hung} }

func (l hangingLog) Append(appends []core.Append) {
	l.hung.Lock()
	defer l.hung.Unlock()
	l.Log.Append(slices.DeleteFunc(slices.Clone(appends), func(a core.Append) bool {
		if a.Stream == l.hung.id {
			l.hung.appends = append(l.hung.appends, a)
		}
		return a.Stream == l.hung.id
	}))
}

func (l hangingLog) Read(r core.Read, done func([]core.ReadAnswer)) {
	l.hung.Lock()
	defer l.hung.Unlock()
	if r.Parts[0].Stream != l.hung.id {
		l.Log.Read(r, done)
	}
}

func (s *served) hang(topic string, queue int) {
	s.sim.hung.Lock()
	defer s.sim.hung.Unlock()
	s.sim.hung.id = s.queueAt(topic, topology.HomeGroup(1), queue).Stream.Load().ID
}

func TestStalledQueueDoesNotUseThePendingBytesOfItsConnection(t *testing.T) {
	for _, flag := range []int32{0, wire.FlagOneway} {
		account := memory.NewAccount(64 << 20)
		s := simulate(t, Options{Account: account})
		s.makeTopic(t, "topic", 2)
		r := s.raw(t)
		wantCode(t, r.put("topic", 1, "", "healthy"), wire.Success)
		s.hang("topic", 0)
		send := func(mebibytes int) {
			for range mebibytes {
				r.send(wire.SendMessageV2, flag, fields{"b": "topic", "e": 0}, strings.Repeat("x", 1<<20))
			}
		}
		expect := func(when string, pending, parked int) {
			t.Helper()
			equal(t, when+": pending MiB", r.pipe().wire.owed>>20, pending)
			equal(t, when+": parked MiB", int(account.Used(memory.Retries)>>20), parked)
		}
		send(1)
		expect("at first", 1, 0)
		s.sleep(time.Second)
		send(3)
		expect("while stalled", 0, 4)
		send(1)
		expect("beyond the limit of a slow queue", 1, 4)

		first := s.sim.hung.appends[0]
		first.To.Appended(first.Token, core.Appended{}, core.Fail("append", core.Unknown, "timed out"))
		s.sleep(time.Second)
		send(2)
		expect("beyond the limit of a failing queue", 0, 4)
		for i := 0; i < 3 && flag == 0; i++ {
			wantCode(t, r.next(), wire.ServiceNotAvailable)
		}

		s.broker.Log().Append(s.sim.hung.appends[1:])
		s.sleep(time.Second)
		equal(t, "pending bytes after the recovery", r.pipe().wire.owed, 0)
		send(1)
		expect("after the recovery", 1, 0)
		s.sleep(time.Second)
		r.c.Close()
		equal(t, "memory of a closed connection", account.Total(), int64(0))
	}
}

func TestUnresponsiveQueueDoesNotDelayPopsFromOthers(t *testing.T) {
	s := simulate(t, Options{})
	s.makeTopic(t, "topic", 2)
	r := s.raw(t)
	r.pop("topic", nil)
	s.hang("topic", 0)
	for _, limit := range []core.Time{2 * core.Second, 100 * core.Millisecond} {
		r.put("topic", 1, "", "healthy")
		began := s.broker.Now().Mono
		_, messages := r.pop("topic", nil)
		equal(t, "messages", texts(messages), []string{"healthy"})
		if took := s.broker.Now().Mono - began; took > limit {
			t.Errorf("the pop took %v of simulated time", time.Duration(took))
		}
	}
}

func TestOneWaySendsBeyondTheLimitWaitForAnElection(t *testing.T) {
	s := simulate(t, Options{})
	s.makeTopic(t, "topic", 1)
	r := s.raw(t)
	s.hang("topic", 0)
	q := s.queueAt("topic", topology.HomeGroup(1), 0)
	electing := *q.Stream.Load()
	electing.Leader, electing.Policy.Election = 0, core.ElectMajority
	const sends = stalledBytesMax>>20 + 2
	for i := range sends {
		r.send(wire.SendMessageV2, wire.FlagOneway, fields{"b": "topic", "e": 0}, strings.Repeat("x", 1<<20))
		if i == 0 {
			s.sleep(time.Second)
			q.Stream.Store(&electing)
		}
	}
	equal(t, "appends", len(s.sim.hung.appends), sends)
}
