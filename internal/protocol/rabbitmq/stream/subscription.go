package stream

import (
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stream/wire"
)

const (
	// propertiesBytesMax limits the properties of a subscription, which include its filter values.
	propertiesBytesMax = 64 << 10
	// creditMax keeps the sum of a subscription's credit from overflowing.
	creditMax = 1 << 30
)

// subscription is a consumer of a stream.
type subscription struct {
	conn     *conn
	id       uint8
	consumer *model.Consumer
	start    wire.OffsetSpec
	filter   *message.Filter
	group    *membership // nil unless it is a single active consumer
	closed   bool

	credit    int         // chunks that it may be sent
	delivered core.Offset // the last one, or -1
	chunker   *chunker    // nil while it must not deliver
	pending   *frames     // read but not delivered; nil: none
	next      int         // the first chunk of pending that was not delivered
	queued    bool        // in outflow.ready
	catching  bool        // its read is counted in outflow.backlogReads
}

func (r *request) subscribe() {
	c := r.conn
	r.withStream(acl.Read, func(q *model.Queue) {
		if c.subscriptions[r.ID] != nil {
			r.reply(wire.Errorf(wire.SubscriptionIDExists, "subscription ID %d is in use", r.ID))
			return
		}
		arguments := tableOf(r.Properties)
		if len(arguments) > propertiesBytesMax {
			r.reply(wire.Errorf(wire.PreconditionFailed, "subscription properties exceed %d bytes", propertiesBytesMax))
			return
		}
		s := &subscription{conn: c, id: r.ID, start: r.Offset, filter: filterOf(r.Properties), credit: int(r.Credit),
			delivered: -1}
		s.consumer = c.channel.Subscribe(q, model.ConsumerOptions{NoAck: true, Arguments: arguments,
			Attach:     core.Attach{Tag: "stream.subid-" + strconv.Itoa(int(r.ID))},
			OnReadable: s.readable, OnCancel: func(error) { c.endStream(q.Name) }, Describe: s.describe})
		done := func(err error) {
			if s.closed && err == nil {
				err = wire.Errorf(wire.StreamNotAvailable, "stream %q was deleted or can no longer be read", q.Name)
			}
			if err != nil {
				s.close()
			}
			r.reply(err)
		}
		c.subscriptions[s.id] = s
		if r.Properties.Get("single-active-consumer") == "true" {
			s.join(r.Properties, done)
		} else {
			s.seek(s.start, done)
		}
	})
}

// filterOf returns the filter in a subscription's properties, or nil.
func filterOf(properties wire.Properties) *message.Filter {
	var values []string
	for _, p := range properties {
		if strings.HasPrefix(p.Key, "filter.") {
			values = append(values, p.Value)
		}
	}
	return message.NewFilter(values, properties.Get("match-unfiltered") == "true")
}

// seek finds the start position, calls done, and then starts to deliver.
func (s *subscription) seek(spec wire.OffsetSpec, done func(error)) {
	c := s.conn
	s.stop()
	k := &chunker{stream: s.consumer.Queue.Name, filter: s.filter, frameMax: min(c.frameMax, chunkBytesMax),
		receivedTime: c.Broker().SetsTimestamps(),
		open:         wire.Chunk{Version: c.deliverVersion, Subscription: s.id}}
	s.chunker = k
	s.consumer.Seek(model.ReadOptions{Start: startOf(spec), OnBatch: k.addBatch}, func(err error) {
		if done(err); s.chunker == k {
			s.delivered = max(s.consumer.Position()-1, -1)
			s.readable()
		}
	})
}

// stop ends deliveries until the next seek.
func (s *subscription) stop() {
	s.chunker = nil
	s.dropPending()
	s.endBacklogRead()
}

func (r *request) unsubscribe() {
	s := r.conn.subscriptions[r.ID]
	if s == nil {
		r.refuse(wire.SubscriptionIDDoesNotExist)
		return
	}
	s.close()
	r.reply(nil)
	r.conn.serveSubscriptions() // one of them may have waited for its read
}

func (s *subscription) close() {
	if s.closed {
		return
	}
	s.closed = true
	delete(s.conn.subscriptions, s.id)
	s.stop()
	s.consumer.Detach(nil)
	if s.group != nil {
		s.group.member.Leave()
	}
}

// credit handles the Credit command, which has a response only if it fails.
func (c *conn) credit(id uint8, chunks uint16) {
	refuse := func(code wire.Code) {
		c.send(c.begin(wire.Credit | wire.Response).Code(c.server.count(code, 1)).Uint8(id))
	}
	s := c.subscriptions[id]
	if s == nil {
		refuse(wire.SubscriptionIDDoesNotExist)
		return
	}
	s.credit = min(s.credit+int(chunks), creditMax)
	if s.chunker == nil { // an inactive consumer keeps the credit
		refuse(wire.PreconditionFailed)
		return
	}
	s.readable()
}

func (s *subscription) describe(info *model.ConsumerInfo) {
	info.SubscriptionID, info.Credits, info.Offset = int(s.id), s.credit, s.delivered
	info.Single, info.Inactive = s.group != nil, s.group != nil && !s.group.active
}
