package proxy

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/util/memory"
)

func waitUntil(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// storeDirectly appends a message to the first queue of "topic", as a restore does.
func (s *served) storeDirectly(sent interop.Sent, body []byte) core.StreamID {
	id := s.broker.Streams().Lookup("rocket/topic/broker-1/0").ID
	s.broker.Log().Append([]core.Append{{Stream: id, Records: []core.Record{{Stamp: -1, Value: body,
		Headers: []core.Header{{Key: interop.SentHeader, Value: sent.Append(nil)}}}}}})
	return id
}

func TestCallToAStalledQueueStopsCountingAgainstItsConnection(t *testing.T) {
	c := serve(t, Options{Clock: front.SystemClock()}).dial("client") // the clock of a blocked broker stops
	c.makeTopic("topic", "NORMAL", 1)
	c.send(message("topic", "first", "body"))
	account, resume := c.o.Budget.Account(), make(chan struct{})
	c.broker.Cluster().Sync(func(error) { <-resume })
	var call sync.WaitGroup
	defer call.Wait()
	defer close(resume)
	call.Go(func() {
		a, err := c.SendMessage(c.ctx, &v2.SendMessageRequest{Messages: []*v2.Message{message("topic", "id", strings.Repeat("x", 2<<20))}})
		if a.GetStatus().GetCode() != v2.Code_OK {
			t.Error(a, err)
		}
	})
	waitUntil(t, "the call is parked", func() bool {
		return account.Used(memory.Connections) >= 2<<20 && account.Used(memory.Requests) == 0
	})
}

func TestDeliveryWaitsForMemoryToDecompressABody(t *testing.T) {
	c := serve(t, Options{}).dial("client")
	c.makeTopic("topic", "NORMAL", 1)
	packed, _ := new(record.Coder).Pack(record.Gzip, make([]byte, 1<<20))
	c.storeDirectly(interop.Sent{SysFlag: wire.SysCompressed}, packed)
	account := c.o.Budget.Account()
	regular, _ := account.TryReserve(memory.Responses, account.Limit(memory.Responses))
	overdraft, _ := account.TryReserve(memory.Responses, 1<<20)
	var call sync.WaitGroup
	call.Go(func() {
		if size := len(c.await("group", "topic")[0].Body); size != 1<<20 {
			t.Errorf("the body has %d bytes", size)
		}
	})
	waitUntil(t, "the call waits", func() bool { return account.Waiting(memory.Responses) > 0 })
	regular.Release()
	overdraft.Release()
	call.Wait()
	waitUntil(t, "its memory is released", func() bool { return account.Used(memory.Responses) == 0 })
}

type pauseLog struct{ paused atomic.Bool }

func (l *pauseLog) Write(line []byte) (int, error) {
	l.paused.CompareAndSwap(false, bytes.Contains(line, []byte("far above its limit")))
	return len(line), nil
}

func TestLiteIndexPausesFarAboveItsLimitUntilMessagesAreDeleted(t *testing.T) {
	var log pauseLog
	s := serveBroker(t, fronttest.New(fronttest.RealTime()), Options{},
		rocketmq.Options{LiteBytes: 1, Log: slog.New(slog.NewTextHandler(&log, nil))})
	s.makeTopic("topic", "LITE", 1)
	s.bind()
	store := func(name string) core.StreamID {
		return s.storeDirectly(interop.Sent{Props: wire.AppendProp(nil, wire.PropLiteTopic, name)}, []byte("body"))
	}
	c := s.dial("client")
	c.subscribe(v2.Code_OK, "last")
	const liteTopics = 72_000
	for i := range int64(liteTopics) {
		store(itoa(i))
	}
	waitUntil(t, "the index pauses", log.paused.Load)
	id := store("last")
	if _, messages := c.receive("group", "topic", nil); len(messages) > 0 {
		t.Fatal("the index has grown beyond its margin")
	}
	s.broker.Log().Trim(core.Trim{Stream: id, Before: liteTopics}, func(core.Offset, error) {})
	waitUntil(t, "the message is delivered", func() bool {
		_, messages := c.receive("group", "topic", nil)
		return len(messages) > 0
	})
}
