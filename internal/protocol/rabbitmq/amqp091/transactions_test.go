package amqp091

import (
	"testing"
	"time"

	"trine/internal/protocol/rabbitmq/wire"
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
