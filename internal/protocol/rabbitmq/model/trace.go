package model

import (
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model/batch"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

// traceExchange receives a copy of each message in a traced virtual host, at most once. The routing keys are
// publish.EXCHANGE and deliver.QUEUE.
const traceExchange = "amq.rabbitmq.trace"

// tracing caches whether a connection's virtual host is traced.
type tracing struct {
	revision uint64
	enabled  bool
}

func (c *Client) traced() bool {
	if revision := c.broker.view.Revision(); c.tracing.revision != revision {
		c.tracing = tracing{revision, c.broker.view.Tracing(c.vhost)}
	}
	return c.tracing.enabled
}

func (ch *Channel) tracePublish(m *Message, queues []*Queue) {
	var names wire.Array
	for _, q := range queues {
		names = names.PutString(q.Name)
	}
	traced := message.Message{Exchange: m.Exchange, Key: m.Key, Props: m.Properties, Body: m.Record.Value}
	if m.Fields == nil {
		traced = message.Of(&m.Record, "")
	}
	ch.trace(traced, "publish."+string(m.Exchange), nil, wire.Table(nil).PutArray("routed_queues", names))
}

func (ch *Channel) traceDelivery(m message.Message, queue string, redelivered bool) {
	flag := int32(0)
	if redelivered {
		flag = 1
	}
	ch.trace(m, "deliver."+queue, wire.Table(nil).PutInt32("redelivered", flag), nil)
}

// trace publishes a trace message. The headers before and after surround those that describe the channel.
func (ch *Channel) trace(m message.Message, key string, before, after wire.Table) {
	c, view := ch.client, ch.client.broker.view
	x := view.Exchange(c.vhost, traceExchange)
	if x == nil || string(m.Exchange) == traceExchange {
		return
	}
	to := view.Resolve(c.vhost, x, &route.Message{Key: []byte(key)})
	if len(to.Queues) == 0 {
		return
	}
	headers := append(message.Describe(&m, topology.NodeName(view.Here)), before...)
	headers = headers.PutString("vhost", c.vhost).PutString("connection", c.Name()).
		PutInt32("channel", int32(ch.number)).PutString("user", c.User())
	fields := wire.Fields{Flags: wire.HasHeaders, Headers: append(headers, after...)}
	r := c.Slab.Record(c.wire.Now().Wall, []byte(traceExchange), []byte(key), fields.Append(nil), &fields, m.Body)
	for _, q := range to.Queues {
		c.batch.Add(q, &r, batch.Patient)
	}
}
