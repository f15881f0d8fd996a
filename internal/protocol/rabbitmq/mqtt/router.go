package mqtt

import (
	"sync"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/topickey"
)

// slabs provide the memory of records. They are shared, because most connections publish rarely.
var slabs = sync.Pool{New: func() any { return new(message.Slab) }}

// RoutingKey returns the routing key of a topic or filter. Topic permissions apply to it.
func (s *Server) RoutingKey(topic string) string {
	return topickey.Routing(topic, s.settings.Sparkplug)
}

// router passes MQTT messages to a model.Publisher. It keeps its memory between them.
type router struct {
	key     []byte
	message model.Message
}

// setTopic prepares r.message for Publisher.Authorize, and for route.
func (r *router) setTopic(s *Server, topic string) {
	r.key = topickey.AppendRouting(r.key[:0], topic, s.settings.Sparkplug)
	r.message = model.Message{Exchange: s.exchange, Key: r.key}
}

// route publishes a message with the topic of the last setTopic. It checks no permission. Before it routes a message
// that will be acknowledged, the caller must synchronize the metadata unless that is current. The model would let later
// messages overtake this one while it does so.
func (r *router) route(p *model.Publisher, m *mapping.Message, now core.Now, mode model.Mode, tag uint64) {
	r.fill(m, now, mode, tag)
	r.message.Synced, r.message.Only = true, m.Only
	p.Route(&r.message)
	r.message.Record = core.Record{} // an idle connection must not keep a slab
}

// enqueue is like route, but stores the message in one queue, with an outcome.
func (r *router) enqueue(p *model.Publisher, m *mapping.Message, now core.Now, q *model.Queue) {
	r.fill(m, now, model.Confirmed, 0)
	p.Enqueue(&r.message, q)
	r.message.Record = core.Record{}
}

func (r *router) fill(m *mapping.Message, now core.Now, mode model.Mode, tag uint64) {
	out, slab := &r.message, slabs.Get().(*message.Slab)
	out.Now, out.Mode, out.Tag = now, mode, tag
	out.Record = m.Record(slab, now.Wall, out.Exchange, out.Key)
	slabs.Put(slab)
}
