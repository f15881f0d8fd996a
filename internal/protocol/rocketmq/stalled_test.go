package rocketmq_test

import (
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/send"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/util/memory"
	. "trine/tests/support/rocketmqtest"
)

func TestStalledQueueDoesNotUseThePendingBytesOfItsConnection(t *testing.T) {
	for _, flag := range []int32{0, wire.FlagOneway} {
		account := memory.NewAccount(64 << 20)
		s := Simulate(t, Options{Account: account})
		s.MakeTopic(t, "topic", 2)
		r := s.Dial(t)
		WantCode(t, r.Produce("topic", 1, "", "healthy"), wire.Success)
		s.Hang("topic", 0)
		send := func(mebibytes int) {
			for range mebibytes {
				r.Send(wire.SendMessageV2, flag, Fields{"b": "topic", "e": 0}, strings.Repeat("x", 1<<20))
			}
		}
		expect := func(when string, pending, parked int) {
			t.Helper()
			Equal(t, when+": pending MiB", r.Pipe().Wire.Owed>>20, pending)
			Equal(t, when+": parked MiB", int(account.Used(memory.Retries)>>20), parked)
		}
		send(1)
		expect("at first", 1, 0)
		s.Sleep(time.Second)
		send(3)
		expect("while stalled", 0, 4)
		send(1)
		expect("beyond the limit of a slow queue", 1, 4)

		first := s.Sim.Hung.Appends[0]
		first.To.Appended(first.Token, core.Appended{}, core.Fail("append", core.Unknown, "timed out"))
		s.Sleep(time.Second)
		send(2)
		expect("beyond the limit of a failing queue", 0, 4)
		for i := 0; i < 3 && flag == 0; i++ {
			WantCode(t, r.Next(), wire.ServiceNotAvailable)
		}

		s.Broker.Log().Append(s.Sim.Hung.Appends[1:])
		s.Sleep(time.Second)
		Equal(t, "pending bytes after the recovery", r.Pipe().Wire.Owed, 0)
		send(1)
		expect("after the recovery", 1, 0)
		s.Sleep(time.Second)
		r.Conn.Close()
		Equal(t, "memory of a closed connection", account.Total(), int64(0))
	}
}

func TestUnresponsiveQueueDoesNotDelayPopsFromOthers(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "topic", 2)
	r := s.Dial(t)
	popFrom(r, "topic", nil)
	s.Hang("topic", 0)
	for _, limit := range []core.Time{2 * core.Second, 100 * core.Millisecond} {
		r.Produce("topic", 1, "", "healthy")
		began := s.Broker.Now().Mono
		_, messages := popFrom(r, "topic", nil)
		Equal(t, "messages", texts(messages), []string{"healthy"})
		if took := s.Broker.Now().Mono - began; took > limit {
			t.Errorf("the pop took %v of simulated time", time.Duration(took))
		}
	}
}

func TestOneWaySendsBeyondTheLimitWaitForAnElection(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	s.Hang("topic", 0)
	q := s.Store.Queue("topic", topology.HomeGroup(1), 0)
	electing := *q.Stream.Load()
	electing.Leader, electing.Policy.Election = 0, core.ElectMajority
	const sends = send.StalledBytesMax>>20 + 2
	for i := range sends {
		r.Send(wire.SendMessageV2, wire.FlagOneway, Fields{"b": "topic", "e": 0}, strings.Repeat("x", 1<<20))
		if i == 0 {
			s.Sleep(time.Second)
			q.Stream.Store(&electing)
		}
	}
	Equal(t, "appends", len(s.Sim.Hung.Appends), sends)
}
