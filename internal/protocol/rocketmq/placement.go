package rocketmq

import (
	"bytes"

	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// prioritize puts a message with a priority into the queue of that number, or into the last one: consumers that
// pop read the last queue first. The priority of a message that has a time, a message group or a transaction is
// taken away, since it can't be in two queues.
func (h *sendHeader) prioritize(p *topology.Part) {
	if h.batch || !bytes.Contains(h.props, []byte(wire.PropPriority)) {
		return
	}
	n, number := wire.ParseInt(wire.Prop(h.props, wire.PropPriority))
	if !number || n < 0 {
		return
	}
	for _, other := range []string{wire.PropTranMsg, wire.PropDelay, wire.PropDelaySeconds, wire.PropDelayMs,
		wire.PropDeliverMs, wire.PropShardingKey} {
		if v := wire.Prop(h.props, other); v != nil && (other != wire.PropTranMsg || string(v) == "true") {
			h.props = wire.WithoutProps(nil, h.props, wire.PropPriority)
			return
		}
	}
	h.queue = min(n, int64(p.Write-1))
}

// admitLite places a message to a topic of type LITE, and reports whether it may be stored. If not, it is answered.
func (c *Conn) admitLite(t *topology.Topic, p *topology.Part, h *sendHeader) bool {
	if why := h.keepTogether(p); why != "" {
		c.Fail(wire.MessageIllegal, why)
		return false
	}
	if c.f.lite.Full(t.Name) {
		c.Fail(wire.LiteIndexFull, "the lite topic index of topic "+t.Name+" has reached its memory limit; shorten "+
			"the topic's lite.topic.expiration or its retention, or raise --memory-max")
		return false
	}
	c.f.lite.Sent(t.Name)
	return true
}

// keepTogether puts all messages of a lite topic into one queue of the broker, which keeps their order. It returns what
// is wrong with the lite topic's name, or "".
func (h *sendHeader) keepTogether(p *topology.Part) (wrong string) {
	name := wire.Prop(h.props, wire.PropLiteTopic)
	if len(name) == 0 {
		return ""
	}
	h.queue = int64(uint32(wire.TagHash(name))) % int64(max(p.Write, 1))
	return topology.WrongLiteName(string(name))
}
