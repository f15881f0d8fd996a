package rocketmq_test

import (
	"bytes"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/util/memory"
	. "trine/tests/support/rocketmqtest"
)

func TestReadsWaitForMemoryAndReleaseIt(t *testing.T) {
	body := strings.Repeat("x", 600<<10)
	for _, test := range []struct {
		name, props string
		use         memory.Use
		code        int
		returnsBody bool
	}{
		{"pull", "", memory.Responses, wire.PullMessage, true},
		{"pop", "", memory.Forwarding, wire.PopMessage, true},
		{"query", "KEYS\x01k\x02", memory.Conversion, wire.QueryMessage, true},
		{"send back", "", memory.Forwarding, wire.SendMessageBack, false},
		{"commit", "TRAN_MSG\x01true\x02PGROUP\x01pg\x02", memory.Forwarding, wire.EndTransaction, false},
		{"delay", "DELAY\x011\x02", memory.Forwarding, wire.PullMessage, true},
	} {
		for _, disconnect := range []bool{false, true} {
			account := memory.NewAccount(16 << 20)
			regular, _ := account.TryReserve(test.use, account.Limit(test.use))
			overdraft, _ := account.TryReserve(test.use, 1<<20)
			s := Simulate(t, Options{Account: account})
			s.MakeTopic(t, "topic", 1)
			r := s.Dial(t)
			sent := r.Produce("topic", 0, test.props, body)
			_, physical, _ := wire.ParseMessageID(sent.Get("msgId"))
			r.Send(test.code, 0, Fields{"consumerGroup": "cg", "group": "cg", "producerGroup": "pg", "topic": "topic", "key": "k",
				"queueId": 0, "queueOffset": 0, "maxMsgNums": 32, "invisibleTime": 60000, "initMode": 0, "subscription": "*",
				"sysFlag": wire.PullSubscription | wire.PullSuspend, "suspendTimeoutMillis": 60000,
				"offset": physical, "commitLogOffset": physical, "commitOrRollback": wire.SysCommit}, "")
			s.Await(t, test.name+" to wait for memory", func() bool { return account.Waiting(test.use) > 0 })
			if disconnect {
				r.Conn.Close()
			}
			regular.Release()
			overdraft.Release()
			if !disconnect {
				s.Await(t, "the response to "+test.name, r.Pipe().Readable)
				response := r.Next()
				Equal(t, test.name+": code", response.Code, wire.Success)
				Equal(t, test.name+": has the message", len(response.Body) > len(body), test.returnsBody)
				r.Pipe().Readable() // the response has been sent
			}
			s.Await(t, test.name+" to release its memory", func() bool { return account.Total() == 0 })
		}
	}
}

func TestPopDeliversLargeMessagesOfManyQueuesWithLittleMemory(t *testing.T) {
	const queues, size = 8, 1 << 20
	account := memory.NewAccount(32 << 20)
	s := Simulate(t, Options{Account: account})
	s.MakeTopic(t, "topic", queues)
	r := s.Dial(t)
	for queue := range queues {
		r.Produce("topic", queue, "", strings.Repeat("x", size))
	}
	account.TryReserve(memory.Forwarding, account.Limit(memory.Forwarding)+1) // takes the overdraft
	for range queues {
		_, messages := popFrom(r, "topic", nil)
		Equal(t, "messages", len(messages), 1)
	}
}

func TestIdleConnectionsDoNotKeepTheirLastResponse(t *testing.T) {
	const connections, size = 32, 2 << 20
	s := Simulate(t, Options{})
	s.MakeTopic(t, "topic", 1)
	s.Dial(t).Produce("topic", 0, "", strings.Repeat("x", size))
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	before := heap()
	for range connections {
		r := s.Dial(t)
		r.Pull("topic", 0, 0, nil)
		r.Pipe().In = bytes.Buffer{}
	}
	if grown := heap() - before; grown > connections*size/2 {
		t.Errorf("%d idle connections keep %d bytes", connections, grown)
	}
	runtime.KeepAlive(s)
}

func TestWaitingPullsAndPopsDoNotAccumulateBatches(t *testing.T) {
	const consumers = 40
	for code, use := range map[int]memory.Use{wire.PullMessage: memory.Responses, wire.PopMessage: memory.Forwarding} {
		account := memory.NewAccount(2 << 20)
		s := Simulate(t, Options{Account: account})
		s.MakeTopic(t, "topic", 1)
		r := s.Dial(t)
		r.Produce("topic", 0, "", strings.Repeat("x", 200<<10))
		regular, _ := account.TryReserve(use, account.Limit(use))
		overdraft, _ := account.TryReserve(use, 100<<10)
		for i := range consumers {
			r.Send(code, 0, Fields{"consumerGroup": "g" + strconv.Itoa(i), "topic": "topic", "queueId": 0, "queueOffset": 0, "maxMsgNums": 1,
				"invisibleTime": 600000, "pollTime": 60000, "initMode": 0, "subscription": "*", "sysFlag": wire.PullSubscription}, "")
		}
		if used := account.Total(); used > 3<<20 {
			t.Errorf("code %d: waiting requests keep %d bytes", code, used)
		}
		regular.Release()
		overdraft.Release()
		for range consumers {
			for end := time.Now().Add(30 * time.Second); len(r.In) == 0 && !r.Pipe().Readable() && time.Now().Before(end); {
				time.Sleep(5 * time.Millisecond) // grants arrive on other goroutines, in real time
				s.Sleep(time.Millisecond)
			}
			WantCode(t, r.Next(), wire.Success)
		}
	}
}
