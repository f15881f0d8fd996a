package rocketmq_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

// awaitOverdue waits until the timer queue has n messages that are due and that their topic has not stored.
func awaitOverdue(t *testing.T, s *Server, n int64) {
	t.Helper()
	s.Await(t, "overdue messages in the timer queue", func() bool {
		timer := s.Store.Queue(topology.TimerTopic, topology.HomeGroup(1), 0)
		if timer == nil {
			return false
		}
		info, err := front.Await(t.Context(), func(done func(core.QueueInfo, error)) {
			s.Broker.Queue().Inspect(timer.Stream.Load().ID, done)
		})
		return err == nil && info.Forwarding == n && info.Messages() == n
	})
}

func TestFailingTopicDoesNotHoldUpDelayedMessagesOfOthers(t *testing.T) {
	const backlog = 300 // more than a queue forwards at a time
	for name, delay := range map[string]string{"level": wire.PropDelay + "\x011\x02", "timer": wire.PropDelayMs + "\x01500\x02"} {
		t.Run(name, func(t *testing.T) {
			s := Simulate(t, Options{})
			s.MakeTopic(t, "failing", 1)
			s.MakeTopic(t, "topic", 1)
			s.Broker.Fail(func(verb, name string) error {
				if verb == "append" && strings.HasPrefix(name, "rocket/failing/") {
					return core.Fail(verb, core.Refused, "injected")
				}
				return nil
			})
			r := s.Dial(t)
			for range backlog {
				WantCode(t, r.Produce("failing", 0, delay, "kept"), wire.Success)
			}
			WantCode(t, r.Produce("topic", 0, delay, "later"), wire.Success)
			awaitMessages(r, "topic")
			awaitOverdue(t, s, backlog)
			s.Broker.Fail(nil)
			awaitOverdue(t, s, 0)
			for topic, want := range map[string]core.Offset{"failing": backlog, "topic": 1} {
				end, err := front.Await(t.Context(), func(done func(core.Found, error)) {
					s.Broker.Log().Find(core.Find{Stream: s.Store.Queue(topic, topology.HomeGroup(1), 0).Stream.Load().ID, Kind: core.FindEnd}, done)
				})
				if err != nil || end.Offset != want {
					t.Errorf("topic %s has %d messages (%v), want %d", topic, end.Offset, err, want)
				}
			}
		})
	}
}

func TestOnlyMovedMessagesAreFlushed(t *testing.T) {
	s, r := Transactional(t)
	var flushes atomic.Int32
	s.Broker.Fail(func(verb, _ string) error {
		if verb == "flush" {
			flushes.Add(1)
		}
		return nil
	})
	wantFlushes := func(cause string, want int32) {
		t.Helper()
		s.Sleep(2 * time.Second)
		Equal(t, "flushes for "+cause, flushes.Swap(0), want)
	}
	r.Produce("t", 0, "", "m")
	r.Decide(r.Prepare("a", ""), Rollback, wire.Success)
	wantFlushes("a send and a rollback", 0)
	r.Decide(r.Prepare("b", ""), nil, wire.Success)
	wantFlushes("a commit", 1)
	r.Produce("t", 0, wire.PropDelay+"\x011\x02", "m")
	wantFlushes("a delay level", 1)
	r.Produce("t", 0, wire.PropDelayMs+"\x01500\x02", "m")
	wantFlushes("a scheduled message", 1)
	first := wire.PhysicalOf(s.BrokerQueue("t").Number, 0)
	r.Ask(wire.SendMessageBack, Fields{"group": "g", "offset": first, "delayLevel": -1}, "")
	wantFlushes("a dead letter", 1)
	r.Ask(wire.SendMessageBack, Fields{"group": "g", "offset": first, "delayLevel": 1}, "")
	wantFlushes("a retry, which passes through a delay level", 2)
	r.Produce(topology.RetryPrefix+"g", 0, wire.PropDelay+"\x011\x02", "m")
	wantFlushes("a retry that the consumer sends itself", 2)
}

func TestTimerPropertiesAreOmittedIfTheyDoNotFit(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	for size := wire.PropsBytesMax; ; size -= 10 {
		props := wire.PropDelayMs + "\x01100\x02pad\x01" + strings.Repeat("x", size) + "\x02"
		if r.Produce("topic", 0, props, "large").Code == wire.Success {
			break
		}
	}
	if m := awaitMessages(r, "topic")[0]; len(m.Props) > wire.PropsBytesMax || wire.Prop(m.Props, "pad") == nil {
		t.Errorf("the message has %d bytes of properties", len(m.Props))
	}
}

func TestCommitTakesEffectAfterItsProducerDisconnects(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	half := r.Produce("topic", 0, "TRAN_MSG\x01true\x02PGROUP\x01pg\x02UNIQ_KEY\x01u\x02", "committed")
	_, physical, err := wire.ParseMessageID(half.Get("msgId"))
	if err != nil {
		t.Fatal(err)
	}
	conn, closed := s.Last.Load(), make(chan struct{})
	s.Broker.Cluster().Sync(func(error) { <-closed }) // delays all further callbacks
	r.Send(wire.EndTransaction, wire.FlagOneway, Fields{"producerGroup": "pg", "tranStateTableOffset": half.Int("queueOffset", -1),
		"commitLogOffset": physical, "commitOrRollback": wire.SysCommit, "msgId": "u"}, "")
	r.Conn.Close()
	for open := true; open; time.Sleep(time.Millisecond) {
		open = false
		conn.Locked(func(core.Now) { open = true })
	}
	close(closed)
	awaitMessages(s.Dial(t), "topic")
	Await(t, "the transaction to end", func() bool { return s.Store.Queue(topology.OpTopic, topology.HomeGroup(1), 0) != nil })
}
