package conn_test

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
	. "trine/tests/support/rocketmqtest"
)

// shutdown stops the node's listener, and gives what came of it.
func shutDown(s *Server) <-chan error {
	stopped := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		stopped <- s.Socket.Shutdown(ctx)
	}()
	return stopped
}

// sent is the header of a plain message.
func sent(topic string) Fields {
	return Fields{"a": "pg", "b": topic, "c": "TBW102", "d": 4, "e": 0, "f": 0, "g": 1700000000000, "h": 0,
		"i": ""}
}

// answer gives the next answer; what the broker asks meanwhile is answered, as clients do.
func nextResponse(r *Client) wire.Command {
	r.T.Helper()
	for {
		c := r.Next()
		if c.Code != wire.ConsumerRunningInfo {
			return c
		}
		answerProbe(r, c)
	}
}

func answerProbe(r *Client, c wire.Command) {
	r.T.Helper()
	w := wire.Writer{}
	w.Answer(wire.JSON, c.Opaque, wire.SystemError, "not online")
	w.End()
	if _, err := r.Conn.Write(w.B); err != nil {
		r.T.Fatal(err)
	}
}

// end answers what the broker asks until it cuts the connection; it says nothing else.
func wantReset(r *Client) {
	r.T.Helper()
	b := make([]byte, 64<<10)
	for {
		if n, err := wire.FrameSize(r.In); err == nil && n > 0 && n <= len(r.In) {
			c := r.Next()
			WantCode(r.T, c, wire.ConsumerRunningInfo)
			answerProbe(r, c)
			continue
		}
		n, err := r.Conn.Read(b)
		r.In = append(r.In, b[:n]...)
		if err != nil {
			if !errors.Is(err, syscall.ECONNRESET) || len(r.In) > 0 {
				r.T.Fatalf("%d further bytes, then %v", len(r.In), err)
			}
			return
		}
	}
}

func TestAStopAnswersWhatIsUnderWay(t *testing.T) {
	s := Serve(t, Options{Default: topology.GroupConf{Mode: topology.ModeDLedger}})
	s.MakeTopic(t, "TopicTest", 1)
	r := s.Dial(t)
	entered, led := make(chan struct{}, 1), atomic.Bool{}
	s.Broker.Fail(func(verb, name string) error {
		if verb != "append" || led.Load() {
			return nil
		}
		select {
		case entered <- struct{}{}:
		default:
		}
		return &core.Error{Op: verb, Name: name, Kind: core.NoLeader}
	})
	r.Send(wire.SendMessageV2, 0, sent("TopicTest"), "in time")
	<-entered
	stopped := shutDown(s)
	c := s.Last.Load()
	Await(t, "further sends to be refused: the goodbye waits for the one under way", func() bool {
		c.W.Lock()
		defer c.W.Unlock()
		return c.RefusesSends()
	})
	WantCode(t, r.Ask(wire.SendMessageV2, sent("TopicTest"), "for another broker"), wire.ServiceNotAvailable)
	led.Store(true)
	WantCode(t, nextResponse(r), wire.Success)
	wantReset(r)
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
}

func TestAStopTellsWhoWaitsForMessages(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	WantCode(t, r.Produce("topic", 0, "", "one"), wire.Success)
	r.Send(wire.PullMessage, 0, Fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0, "queueOffset": 1,
		"maxMsgNums": 32, "sysFlag": wire.PullSubscription | wire.PullSuspend, "commitOffset": 0,
		"suspendTimeoutMillis": 20000, "subscription": "*", "subVersion": 1}, "")
	WantCode(t, r.Ask(wire.MaxOffset, Fields{"topic": "topic", "queueId": 0}, ""), wire.Success)
	stopped := shutDown(s)
	c := r.Next()
	WantCode(t, c, wire.PullNotFound)
	if next := c.Int("nextBeginOffset", -1); next != 1 {
		t.Fatalf("the consumer would go on from %d", next)
	}
	wantReset(r)
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
}

func TestAConnectionIsResetOnceAllIsAnswered(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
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
	if _, err := r.Conn.Write(w.B); err != nil {
		t.Fatal(err)
	}
	WantCode(t, r.Next(), wire.Success)
	stopped := shutDown(s)
	for range many - 1 {
		WantCode(t, nextResponse(r), wire.Success)
	}
	wantReset(r)
	if _, err := r.Conn.Write(w.B); err == nil {
		t.Fatal("the next request would be lost without a word")
	}
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
}
