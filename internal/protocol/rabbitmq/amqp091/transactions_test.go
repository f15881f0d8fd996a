package amqp091

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/memory"
)

func TestAMessageOfATransactionLivesFromItsCommit(t *testing.T) {
	c := newClient(t)
	c.says(&wire.QueueDeclare{Queue: "q"}, &wire.TxSelect{})
	c.publishes("q", "1000")
	c.passes(2 * time.Second)
	c.says(&wire.TxCommit{})
	c.has("q", 1)
	c.passes(2 * time.Second)
	c.has("q", 0)
}

// delivers gives a client the three messages of a queue, in a transaction.
func delivers(t *testing.T) *client {
	c := newClient(t)
	c.says(&wire.QueueDeclare{Queue: "q"})
	for range 3 {
		c.publishes("q", "")
	}
	c.wants(c.says(&wire.TxSelect{}, &wire.BasicGet{Queue: "q"}, &wire.BasicGet{Queue: "q"}), "TxSelectOk GetOk GetOk")
	return c
}

func TestAnAcknowledgementOfATransactionIsWhatItWasWhenItCame(t *testing.T) {
	c := delivers(t)
	c.says(&wire.BasicAck{DeliveryTag: 0, Multiple: true}, &wire.BasicGet{Queue: "q"}) // not of the third
	c.wants(c.says(&wire.BasicRecover{Requeue: true}), "RecoverOk")
	c.has("q", 1)
	c.wants(c.says(&wire.TxCommit{}), "TxCommitOk")
	c.has("q", 1)
}

func TestARollbackTakesAcknowledgementsBack(t *testing.T) {
	c := delivers(t)
	c.wants(c.says(&wire.BasicAck{DeliveryTag: 2}, &wire.BasicAck{DeliveryTag: 1}, &wire.TxRollback{}), "TxRollbackOk")
	c.has("q", 1)
	c.says(&wire.BasicAck{DeliveryTag: 1}, &wire.TxCommit{}, &wire.BasicRecover{Requeue: true})
	c.has("q", 2)
}

func TestATransactionRefusesUnknownTagsAtOnce(t *testing.T) {
	for _, m := range []wire.Method{&wire.BasicAck{DeliveryTag: 9, Multiple: true}, &wire.BasicAck{DeliveryTag: 9},
		&wire.BasicNack{DeliveryTag: 9, Multiple: true}, &wire.BasicReject{DeliveryTag: 9}} {
		c := delivers(t)
		c.wants(c.says(m), "ChannelClose PRECONDITION_FAILED - unknown delivery tag 9")
		c.says(&wire.ChannelCloseOk{}, &wire.ChannelOpen{})
		c.has("q", 3)
	}
}

func TestASharedPrefetchHoldsBackWhoNeedNotAcknowledge(t *testing.T) {
	c := newClient(t)
	c.says(&wire.QueueDeclare{Queue: "a"}, &wire.QueueDeclare{Queue: "b"},
		&wire.BasicQos{PrefetchCount: 1, Global: true}, &wire.BasicConsume{Queue: "a", Tag: "a"},
		&wire.BasicConsume{Queue: "b", Tag: "b", NoAck: true})
	c.wants(c.publishes("b", ""), "Deliver")
	c.wants(c.publishes("a", ""), "Deliver")
	c.wants(c.publishes("b", ""), "")
	c.publishes("b", "")
	c.wants(c.says(&wire.BasicAck{DeliveryTag: 2}), "Deliver Deliver")
	c.has("b", 0)
	c.publishes("a", "")
	c.publishes("b", "")
	c.says(&wire.ChannelClose{Code: 200}) // what waited is not lost
	c.says(&wire.ChannelOpen{})
	c.has("b", 1)
}

// A client's threads may send on a channel that another one just learned to be closed.
func TestWhatWasSentOnARefusedChannelEndsNoConnection(t *testing.T) {
	c := newClient(t)
	c.wants(c.says(&wire.QueueDeclare{Queue: "none", Passive: true}), "ChannelClose NOT_FOUND - no queue 'none' in vhost '/'")
	c.says(&wire.ChannelCloseOk{}, &wire.BasicQos{PrefetchCount: 1})
	c.wants(c.publishes("q", ""), "")
	c.wants(c.says(&wire.ChannelOpen{}, &wire.BasicQos{PrefetchCount: 1}), "ChannelOpenOk QosOk")
	c.wants(c.says(&wire.ChannelClose{Code: 200}), "ChannelCloseOk")
	c.wants(c.says(&wire.BasicQos{PrefetchCount: 1}), "ConnectionClose CHANNEL_ERROR - expected 'channel.open'")
}

// sends publishes a mandatory message, and returns the methods of the response.
func (c *client) sends(exchange, key, body string) string {
	c.t.Helper()
	c.feed(message091(nil, 1, exchange, key, body, true))
	return methods(c.t, c.said())
}

func TestTransactionRoutesMessagesWhenTheyArePublished(t *testing.T) {
	c := newClient(t)
	c.says(&wire.ExchangeDeclare{Exchange: "x", Type: "fanout"}, &wire.QueueDeclare{Queue: "early"},
		&wire.QueueDeclare{Queue: "late"}, &wire.QueueBind{Queue: "early", Exchange: "x"}, &wire.TxSelect{})
	c.sends("", "early", "first")
	c.sends("x", "", "second")
	c.says(&wire.QueueBind{Queue: "late", Exchange: "x"})
	c.sends("x", "", "third")
	c.wants(c.says(&wire.ExchangeDelete{Exchange: "x"}), "ExchangeDeleteOk")
	c.has("early", 0)
	c.wants(c.says(&wire.TxCommit{}), "TxCommitOk")
	c.has("early", 3)
	c.has("late", 1)
}

func TestCommitReturnsMessagesWithoutAQueue(t *testing.T) {
	c := newClient(t)
	c.says(&wire.QueueDeclare{Queue: "deleted"}, &wire.QueueDeclare{Queue: "kept"}, &wire.TxSelect{},
		&wire.QueueBind{Queue: "deleted", Exchange: "amq.fanout"}, &wire.QueueBind{Queue: "kept", Exchange: "amq.fanout"})
	c.wants(c.sends("", "later", "unroutable"), "")
	c.sends("", "deleted", "for one queue")
	c.sends("amq.fanout", "", "for both queues")
	c.says(&wire.QueueDeclare{Queue: "later"}, &wire.QueueDelete{Queue: "deleted"}, &wire.QueueDeclare{Queue: "deleted"})
	c.wants(c.says(&wire.TxCommit{}), "Return Return TxCommitOk")
	c.has("later", 0)
	c.has("deleted", 0)
	c.has("kept", 1)
}

// newTransaction returns a client with an open transaction, on a node whose connections share 8 MiB for them.
func newTransaction(t *testing.T) *client {
	b := fronttest.New()
	t.Cleanup(b.Close)
	f := New(b, Options{Clock: b.Now, Log: slog.New(slog.DiscardHandler), Budget: socket.NewBudget(16 << 20)})
	b.Idle()
	c := &client{&hand{b: b}, t}
	c.conn = f.Open(c.hand)
	return c.beginsTransaction()
}

func (c *client) beginsTransaction() *client {
	c.feed(hello())
	c.says(&wire.QueueDeclare{Queue: "q"}, &wire.TxSelect{})
	return c
}

// sendsMiB publishes messages of 1 MiB until the node responds, and returns that response.
func (c *client) sendsMiB(n int) (response string) {
	frames := message091(nil, 1, "", "q", strings.Repeat("x", 1<<20), false)
	for ; n > 0 && response == ""; n-- {
		c.feed(frames)
		response = methods(c.t, c.said())
	}
	return response
}

func TestLargeTransactionWaitsForTheCommitOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := newTransaction(t)
		second, small := first.another().beginsTransaction(), first.another().beginsTransaction()
		first.wants(first.sendsMiB(70), "")
		second.wants(second.sendsMiB(1), "")
		frames := message091(nil, 1, "", "q", strings.Repeat("x", 8<<20), false)
		second.feed(frames[:1000])
		small.publishes("q", "")
		first.wants(first.sendsMiB(1), "")
		if first.held || !second.held || small.held {
			t.Fatalf("paused: first %v, second %v, small %v; want only the second", first.held, second.held, small.held)
		}
		small.wants(small.says(&wire.TxCommit{}), "TxCommitOk")
		first.wants(first.says(&wire.TxCommit{}), "TxCommitOk")
		synctest.Wait()
		if second.held {
			t.Fatal("the second connection is still paused")
		}
		second.feed(frames[1000:])
		second.wants(second.says(&wire.TxCommit{}), "TxCommitOk")
		first.has("q", 74)
		if used := first.conn.(*conn).f.Budget().Account().Used(memory.Transactions); used != 0 {
			t.Errorf("%d bytes are still reserved", used)
		}
	})
}

func TestLargeCommitIsCompletedAfterItsClientIsGone(t *testing.T) {
	c := newTransaction(t)
	observer := c.another().beginsTransaction()
	c.sendsMiB(70)
	c.Lock()
	if err := c.conn.Feed(c.b.Now(), wire.AppendMethod(nil, 1, &wire.TxCommit{})); err != nil {
		t.Error(err)
	}
	if c.owed > 5<<20 {
		t.Errorf("the commit has submitted %d bytes at once", c.owed)
	}
	c.conn.Closed(c.b.Now(), io.ErrUnexpectedEOF)
	c.Unlock()
	c.b.Idle()
	observer.has("q", 70)
}
