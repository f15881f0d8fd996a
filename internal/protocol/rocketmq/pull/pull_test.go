package pull_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"trine/internal/protocol/rocketmq"
	"trine/internal/protocol/rocketmq/pull"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

// Most of these pulls are answered from what the one before them read.
func TestABacklogIsPulledOnceAndInOrderByEachConsumer(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	const sent = 100
	for i := range sent {
		tag := "TAGS\x01" + string("ab"[i%2]) + "\x02"
		WantCode(t, r.Produce("topic", 0, tag, fmt.Sprint(i)), wire.Success)
	}
	at := map[string]int{"*": 0, "a": 0, "b": 0}
	got := map[string]int{}
	for range sent/7 + 1 {
		for _, want := range []string{"*", "a", "b"} {
			c, ms := r.Pull("topic", 0, at[want], Fields{"maxMsgNums": 7, "subscription": want})
			if at[want] == sent {
				WantCode(t, c, wire.PullNotFound)
				continue
			}
			WantCode(t, c, wire.Success)
			for _, m := range ms {
				n := got[want]
				if want != "*" {
					n = 2*n + int(want[0]-'a')
				}
				if string(m.Body) != fmt.Sprint(n) || int(m.QueueOffset) != n {
					t.Fatalf("%s: message %s at %d, want %d", want, m.Body, m.QueueOffset, n)
				}
				got[want]++
			}
			at[want] = int(c.Int("nextBeginOffset", -1))
		}
	}
	if got["*"] != sent || got["a"] != sent/2 || got["b"] != sent/2 {
		t.Fatalf("pulled %v of %d", got, sent)
	}
	if WantCode(t, r.Produce("topic", 0, "", "last"), wire.Success); at["*"] != sent {
		t.Fatalf("the next is %d", at["*"])
	}
	if _, ms := r.Pull("topic", 0, sent, nil); len(ms) != 1 || string(ms[0].Body) != "last" {
		t.Fatalf("pulled %+v", ms)
	}
}

func TestLargeMessagesArePulledIntact(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	for offset, size := range []int{200_000, 2 * pull.BufferKeepMax, 10} {
		body := strings.Repeat(fmt.Sprint("message ", offset, ","), size/10)
		WantCode(t, r.Produce("topic", 0, "", body), wire.Success)
		_, ms := r.Pull("topic", 0, offset, nil)
		if len(ms) != 1 || string(ms[0].Body) != body {
			t.Fatalf("offset %d: pulled %d messages, want one with the %d bytes that were sent", offset, len(ms), len(body))
		}
	}
}

// countingWork is a front.Work that counts the calls that are left to it.
type countingWork struct{ calls atomic.Int32 }

func (*countingWork) Interruptions() uint32 { return 0 }

func (*countingWork) AwaitMetadata(<-chan struct{}) bool { return false }

func (*countingWork) Begin() {}

func (*countingWork) End(func()) bool { return false }

func (w *countingWork) Later(do func()) bool {
	w.calls.Add(1)
	go do()
	return true
}

func TestLargePullIsAnsweredByTheGoroutineThatRunsTheLoop(t *testing.T) {
	first, work := Serve(t, Options{}), &countingWork{}
	first.MakeTopic(t, "topic", 1)
	body, producer := strings.Repeat("x", 20<<10), first.Dial(t)
	for _, tag := range "aba" {
		WantCode(t, producer.Produce("topic", 0, "TAGS\x01"+string(tag), body), wire.Success)
	}
	s := &Server{Broker: first.Broker, Front: rocketmq.New(first.Broker, Options{}), Work: work}
	s.Run(t, s.Listen(t))
	r := s.Dial(t)
	for round := range int32(2) {
		_, ms := r.Pull("topic", 0, 0, Fields{"subscription": "a"})
		if len(ms) != 2 || ms[1].QueueOffset != 2 || string(ms[1].Body) != body || work.calls.Load() != round+1 {
			t.Fatalf("pull %d: got %d messages after %d deferred calls", round+1, len(ms), work.calls.Load())
		}
	}
}
