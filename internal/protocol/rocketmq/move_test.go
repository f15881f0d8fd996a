package rocketmq

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// awaitOverdue waits until the timer queue has n messages that are due and that their topic has not stored.
func (s *served) awaitOverdue(t *testing.T, n int64) {
	t.Helper()
	s.await(t, "overdue messages in the timer queue", func() bool {
		timer := s.queueAt(topology.TimerTopic, topology.HomeGroup(1), 0)
		if timer == nil {
			return false
		}
		info, err := front.Await(t.Context(), func(done func(core.QueueInfo, error)) {
			s.broker.Queue().Inspect(timer.Stream.Load().ID, done)
		})
		return err == nil && info.Forwarding == n && info.Messages() == n
	})
}

func TestFailingTopicDoesNotHoldUpDelayedMessagesOfOthers(t *testing.T) {
	const backlog = 300 // more than a queue forwards at a time
	for name, delay := range map[string]string{"level": wire.PropDelay + "\x011\x02", "timer": wire.PropDelayMs + "\x01500\x02"} {
		t.Run(name, func(t *testing.T) {
			s := simulate(t, Options{})
			s.makeTopic(t, "failing", 1)
			s.makeTopic(t, "topic", 1)
			s.broker.Fail(func(verb, name string) error {
				if verb == "append" && strings.HasPrefix(name, "rocket/failing/") {
					return core.Fail(verb, core.Refused, "injected")
				}
				return nil
			})
			r := s.raw(t)
			for range backlog {
				wantCode(t, r.put("failing", 0, delay, "kept"), wire.Success)
			}
			wantCode(t, r.put("topic", 0, delay, "later"), wire.Success)
			r.await("topic")
			s.awaitOverdue(t, backlog)
			s.broker.Fail(nil)
			s.awaitOverdue(t, 0)
			for topic, want := range map[string]core.Offset{"failing": backlog, "topic": 1} {
				end, err := front.Await(t.Context(), func(done func(core.Found, error)) {
					s.broker.Log().Find(core.Find{Stream: s.queueAt(topic, topology.HomeGroup(1), 0).Stream.Load().ID, Kind: core.FindEnd}, done)
				})
				if err != nil || end.Offset != want {
					t.Errorf("topic %s has %d messages (%v), want %d", topic, end.Offset, err, want)
				}
			}
		})
	}
}

func TestOnlyMovedMessagesAreFlushed(t *testing.T) {
	s, r := transactional(t)
	var flushes atomic.Int32
	s.broker.Fail(func(verb, _ string) error {
		if verb == "flush" {
			flushes.Add(1)
		}
		return nil
	})
	wantFlushes := func(cause string, want int32) {
		t.Helper()
		s.sleep(2 * time.Second)
		equal(t, "flushes for "+cause, flushes.Swap(0), want)
	}
	r.put("t", 0, "", "m")
	r.decide(r.prepare("a", ""), rollback, wire.Success)
	wantFlushes("a send and a rollback", 0)
	r.decide(r.prepare("b", ""), nil, wire.Success)
	wantFlushes("a commit", 1)
	r.put("t", 0, wire.PropDelay+"\x011\x02", "m")
	wantFlushes("a delay level", 1)
	r.put("t", 0, wire.PropDelayMs+"\x01500\x02", "m")
	wantFlushes("a scheduled message", 1)
	first := wire.PhysicalOf(s.brokerQueue("t").Number, 0)
	r.ask(wire.SendMessageBack, fields{"group": "g", "offset": first, "delayLevel": -1}, "")
	wantFlushes("a dead letter", 1)
	r.ask(wire.SendMessageBack, fields{"group": "g", "offset": first, "delayLevel": 1}, "")
	wantFlushes("a retry, which passes through a delay level", 2)
	r.put(topology.RetryPrefix+"g", 0, wire.PropDelay+"\x011\x02", "m")
	wantFlushes("a retry that the consumer sends itself", 2)
}

func TestTimerPropertiesAreOmittedIfTheyDoNotFit(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic(t, "topic", 1)
	r := s.raw(t)
	for size := wire.PropsBytesMax; ; size -= 10 {
		props := wire.PropDelayMs + "\x01100\x02pad\x01" + strings.Repeat("x", size) + "\x02"
		if r.put("topic", 0, props, "large").Code == wire.Success {
			break
		}
	}
	if m := r.await("topic")[0]; len(m.Props) > wire.PropsBytesMax || wire.Prop(m.Props, "pad") == nil {
		t.Errorf("the message has %d bytes of properties", len(m.Props))
	}
}

func TestCommitTakesEffectAfterItsProducerDisconnects(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic(t, "topic", 1)
	r := s.raw(t)
	half := r.put("topic", 0, "TRAN_MSG\x01true\x02PGROUP\x01pg\x02UNIQ_KEY\x01u\x02", "committed")
	_, physical, err := wire.ParseMessageID(half.Get("msgId"))
	if err != nil {
		t.Fatal(err)
	}
	conn, closed := s.last.Load(), make(chan struct{})
	s.broker.Cluster().Sync(func(error) { <-closed }) // delays all further callbacks
	r.send(wire.EndTransaction, wire.FlagOneway, fields{"producerGroup": "pg", "tranStateTableOffset": half.Int("queueOffset", -1),
		"commitLogOffset": physical, "commitOrRollback": wire.SysCommit, "msgId": "u"}, "")
	r.c.Close()
	for open := true; open; time.Sleep(time.Millisecond) {
		open = false
		conn.Locked(func(core.Now) { open = true })
	}
	close(closed)
	s.raw(t).await("topic")
	await(t, "the transaction to end", func() bool { return s.queueAt(topology.OpTopic, topology.HomeGroup(1), 0) != nil })
}
