package rocketmq

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"trine/internal/protocol/rocketmq/wire"
)

// Most of these pulls are answered from what the one before them read.
func TestABacklogIsPulledOnceAndInOrderByEachConsumer(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic(t, "topic", 1)
	r := s.raw(t)
	const sent = 100
	for i := range sent {
		tag := "TAGS\x01" + string("ab"[i%2]) + "\x02"
		wantCode(t, r.put("topic", 0, tag, fmt.Sprint(i)), wire.Success)
	}
	at := map[string]int{"*": 0, "a": 0, "b": 0}
	got := map[string]int{}
	for range sent/7 + 1 {
		for _, want := range []string{"*", "a", "b"} {
			c, ms := r.get("topic", 0, at[want], fields{"maxMsgNums": 7, "subscription": want})
			if at[want] == sent {
				wantCode(t, c, wire.PullNotFound)
				continue
			}
			wantCode(t, c, wire.Success)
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
	if wantCode(t, r.put("topic", 0, "", "last"), wire.Success); at["*"] != sent {
		t.Fatalf("the next is %d", at["*"])
	}
	if _, ms := r.get("topic", 0, sent, nil); len(ms) != 1 || string(ms[0].Body) != "last" {
		t.Fatalf("pulled %+v", ms)
	}
}

func TestLargeMessagesArePulledIntact(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic(t, "topic", 1)
	r := s.raw(t)
	for offset, size := range []int{200_000, 2 * bodiesKeepMax, 10} {
		body := strings.Repeat(fmt.Sprint("message ", offset, ","), size/10)
		wantCode(t, r.put("topic", 0, "", body), wire.Success)
		_, ms := r.get("topic", 0, offset, nil)
		if len(ms) != 1 || string(ms[0].Body) != body {
			t.Fatalf("offset %d: pulled %d messages, want one with the %d bytes that were sent", offset, len(ms), len(body))
		}
	}
}

// countingWork is a front.Work that counts the calls that are left to it.
type countingWork struct{ calls atomic.Int32 }

func (*countingWork) AwaitMetadata(<-chan struct{}) bool { return false }
func (*countingWork) Begin()                             {}
func (*countingWork) End(func()) bool                    { return false }

func (w *countingWork) Later(do func()) bool {
	w.calls.Add(1)
	go do()
	return true
}

func TestLargePullIsAnsweredByTheGoroutineThatRunsTheLoop(t *testing.T) {
	first, work := serve(t, Options{}), &countingWork{}
	first.makeTopic(t, "topic", 1)
	body, producer := strings.Repeat("x", 20<<10), first.raw(t)
	for _, tag := range "aba" {
		wantCode(t, producer.put("topic", 0, "TAGS\x01"+string(tag), body), wire.Success)
	}
	s := &served{broker: first.broker, Front: New(first.broker, Options{}), work: work}
	s.run(t, s.listen(t))
	r := s.raw(t)
	for round := range int32(2) {
		_, ms := r.get("topic", 0, 0, fields{"subscription": "a"})
		if len(ms) != 2 || ms[1].QueueOffset != 2 || string(ms[1].Body) != body || work.calls.Load() != round+1 {
			t.Fatalf("pull %d: got %d messages after %d deferred calls", round+1, len(ms), work.calls.Load())
		}
	}
}
