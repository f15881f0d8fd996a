package rocketmq

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// shutdown stops the node's listener, and gives what came of it.
func (s *served) shutdown() <-chan error {
	stopped := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		stopped <- s.server.Shutdown(ctx)
	}()
	return stopped
}

// sent is the header of a plain message.
func sent(topic string) fields {
	return fields{"a": "pg", "b": topic, "c": "TBW102", "d": 4, "e": 0, "f": 0, "g": 1700000000000, "h": 0,
		"i": ""}
}

// answer gives the next answer; what the broker asks meanwhile is answered, as clients do.
func (r *raw) answer() wire.Command {
	r.t.Helper()
	for {
		c := r.next()
		if c.Code != wire.ConsumerRunningInfo {
			return c
		}
		r.tell(c)
	}
}

func (r *raw) tell(c wire.Command) {
	r.t.Helper()
	w := wire.Writer{}
	w.Answer(wire.JSON, c.Opaque, wire.SystemError, "not online")
	w.End()
	if _, err := r.c.Write(w.B); err != nil {
		r.t.Fatal(err)
	}
}

// end answers what the broker asks until it cuts the connection; it says nothing else.
func (r *raw) end() {
	r.t.Helper()
	b := make([]byte, 64<<10)
	for {
		if n, err := wire.FrameSize(r.in); err == nil && n > 0 && n <= len(r.in) {
			c := r.next()
			wantCode(r.t, c, wire.ConsumerRunningInfo)
			r.tell(c)
			continue
		}
		n, err := r.c.Read(b)
		r.in = append(r.in, b[:n]...)
		if err != nil {
			if !errors.Is(err, syscall.ECONNRESET) || len(r.in) > 0 {
				r.t.Fatalf("%d further bytes, then %v", len(r.in), err)
			}
			return
		}
	}
}

func TestAStopAnswersWhatIsUnderWay(t *testing.T) {
	s := serve(t, Options{Default: topology.GroupConf{Mode: topology.ModeDLedger}})
	s.makeTopic(t, "TopicTest", 1)
	r := s.raw(t)
	entered, led := make(chan struct{}, 1), atomic.Bool{}
	s.broker.Fail(func(verb, name string) error {
		if verb != "append" || led.Load() {
			return nil
		}
		select {
		case entered <- struct{}{}:
		default:
		}
		return &core.Error{Op: verb, Name: name, Kind: core.NoLeader}
	})
	r.send(wire.SendMessageV2, 0, sent("TopicTest"), "in time")
	<-entered
	stopped := s.shutdown()
	c := s.last.Load()
	await(t, "further sends to be refused: the goodbye waits for the one under way", func() bool {
		c.W.Lock()
		defer c.W.Unlock()
		return c.busy
	})
	wantCode(t, r.ask(wire.SendMessageV2, sent("TopicTest"), "for another broker"), wire.ServiceNotAvailable)
	led.Store(true)
	wantCode(t, r.answer(), wire.Success)
	r.end()
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
}

func TestAStopTellsWhoWaitsForMessages(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic(t, "topic", 1)
	r := s.raw(t)
	wantCode(t, r.put("topic", 0, "", "one"), wire.Success)
	r.send(wire.PullMessage, 0, fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0, "queueOffset": 1,
		"maxMsgNums": 32, "sysFlag": wire.PullSubscription | wire.PullSuspend, "commitOffset": 0,
		"suspendTimeoutMillis": 20000, "subscription": "*", "subVersion": 1}, "")
	wantCode(t, r.ask(wire.MaxOffset, fields{"topic": "topic", "queueId": 0}, ""), wire.Success)
	stopped := s.shutdown()
	c := r.next()
	wantCode(t, c, wire.PullNotFound)
	if next := c.Int("nextBeginOffset", -1); next != 1 {
		t.Fatalf("the consumer would go on from %d", next)
	}
	r.end()
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
}

func TestAConnectionIsResetOnceAllIsAnswered(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic(t, "topic", 1)
	r := s.raw(t)
	const many = 200
	w := wire.Writer{}
	for i := range many {
		w.Begin(wire.JSON, wire.SendMessageV2, int32(i), 0, "")
		for k, v := range sent("topic") {
			w.Str(k, fmt.Sprint(v))
		}
		w.Body()
		w.End()
	}
	if _, err := r.c.Write(w.B); err != nil {
		t.Fatal(err)
	}
	wantCode(t, r.next(), wire.Success)
	stopped := s.shutdown()
	for range many - 1 {
		wantCode(t, r.answer(), wire.Success)
	}
	r.end()
	if _, err := r.c.Write(w.B); err == nil {
		t.Fatal("the next request would be lost without a word")
	}
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
}
