package metrics

import (
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/util/prom"
)

const globalPrefix = "rabbitmq_global_"

func protocolLabel(p model.Protocol) string { return prom.Labels("protocol", p.Label()) }

// deliveryCounters have the labels protocol and queue_type.
var deliveryCounters = []struct {
	name, help string
	counts     []topology.Count
}{
	{"delivered", "Messages delivered to consumers or fetched with basic.get.",
		[]topology.Count{topology.Delivered, topology.DeliveredAll, topology.Got, topology.GotAll}},
	{"delivered_consume_manual_ack", "Messages delivered to consumers in manual acknowledgment mode.",
		[]topology.Count{topology.Delivered}},
	{"delivered_consume_auto_ack", "Messages delivered to consumers in automatic acknowledgment mode.",
		[]topology.Count{topology.DeliveredAll}},
	{"delivered_get_manual_ack", "Messages fetched with basic.get in manual acknowledgment mode.", []topology.Count{topology.Got}},
	{"delivered_get_auto_ack", "Messages fetched with basic.get in automatic acknowledgment mode.", []topology.Count{topology.GotAll}},
	{"get_empty", "Number of basic.get requests that returned no message.", []topology.Count{topology.GotNothing}},
	{"redelivered", "Messages redelivered to consumers.", []topology.Count{topology.Again}},
	{"acknowledged", "Messages acknowledged by consumers.", []topology.Count{topology.Acked}},
}

// publishCounters have the label protocol.
var publishCounters = []struct {
	name, help string
	value      func(*model.Counters) uint64
}{
	{"received", "Messages received from publishers.", func(c *model.Counters) uint64 { return c.Total[topology.Published] }},
	{"received_confirm", "Messages received from publishers that use confirms.", func(c *model.Counters) uint64 { return c.Confirmable }},
	{"routed", "Messages routed to queues, counted once per queue.", func(c *model.Counters) uint64 { return c.Routed }},
	{"confirmed", "Messages confirmed to publishers.", func(c *model.Counters) uint64 { return c.Total[topology.Confirmed] }},
	{"unroutable_dropped", "Unroutable messages dropped.", func(c *model.Counters) uint64 { return c.Total[topology.Dropped] }},
	{"unroutable_returned", "Unroutable messages returned to the publisher.",
		func(c *model.Counters) uint64 { return c.Total[topology.Returned] }},
}

// global adds the totals of each protocol since the node started.
func (m *Metrics) global(p *prom.Page) {
	activity := m.f.Activity()
	var totals [len(model.Protocols)]model.Counters
	p.Family(globalPrefix+"consumers", prom.Gauge, "Connected consumers.")
	for _, protocol := range model.Protocols {
		totals[protocol] = m.f.Counters(protocol)
		p.Add(protocolLabel(protocol), float64(activity[protocol].Consumers))
	}
	p.Family(globalPrefix+"publishers", prom.Gauge, "Connected publishers. An AMQP 0-9-1 channel counts once it has published.")
	for _, protocol := range model.Protocols {
		p.Add(protocolLabel(protocol), float64(activity[protocol].Publishers))
	}
	for _, counter := range deliveryCounters {
		p.Family(globalPrefix+"messages_"+counter.name+"_total", prom.Counter, counter.help)
		for _, protocol := range model.Protocols {
			for i, queueType := range model.QueueTypes {
				if protocol != model.Stream || queueType == topology.Stream {
					labels := prom.Labels("protocol", protocol.Label(), "queue_type", "rabbit_"+queueType+"_queue")
					p.Add(labels, sum(&totals[protocol].ByQueueType[i], counter.counts))
				}
			}
		}
	}
	for _, counter := range publishCounters {
		p.Family(globalPrefix+"messages_"+counter.name+"_total", prom.Counter, counter.help)
		for _, protocol := range model.Protocols {
			p.Add(protocolLabel(protocol), float64(counter.value(&totals[protocol])))
		}
	}
}

func sum(t *topology.Tallied, counts []topology.Count) (n float64) {
	for _, c := range counts {
		n += float64(t[c])
	}
	return n
}
