package model

import (
	"bytes"

	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/topickey"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

// exchangeCache holds the exchange that a channel last published to.
type exchangeCache struct {
	revision uint64
	name     []byte
	exchange *Exchange
	in, out  uint64 // messages that were not added to its counters yet
}

// cachedExchange returns an exchange, or nil if this node does not know it.
func (ch *Channel) cachedExchange(name []byte) *Exchange {
	cache, view := &ch.exchange, ch.client.broker.view
	if revision := view.Revision(); cache.exchange == nil || cache.revision != revision || !bytes.Equal(cache.name, name) {
		cache.collectCounters()
		cache.exchange = view.Exchange(ch.client.vhost, string(name))
		cache.revision, cache.name = revision, append(cache.name[:0], name...)
	}
	return cache.exchange
}

// routeCache maps an exchange and a routing key to queues, until the metadata changes.
type routeCache struct {
	revision   uint64
	queues     map[string][]*Queue
	size       int    // total length of the values of queues
	key        []byte // of the current lookup: the exchange, a zero byte and the routing key
	lastKey    []byte
	lastQueues []*Queue // nil if there is no last result

	message route.Message
}

// A route cache is emptied when it exceeds one of these limits.
const (
	routeCacheKeysMax = 4096
	routeCacheSizeMax = 32 << 10
)

func (c *routeCache) clear() {
	clear(c.queues)
	c.size, c.lastQueues = 0, nil
}

// add stores the queues for the key of the current lookup.
func (c *routeCache) add(queues []*Queue) {
	if c.queues == nil {
		c.queues = map[string][]*Queue{}
	} else if len(c.queues) >= routeCacheKeysMax || c.size+len(queues) > routeCacheSizeMax {
		c.clear()
	}
	c.queues[string(c.key)] = queues
	c.size += len(queues)
}

// resolve returns the destinations of a message.
func (ch *Channel) resolve(m *Message, x *Exchange) (to topology.Resolved, err error) {
	extraKeys, hasTopic := m.ExtraKeys, false
	if m.Fields == nil {
		hasTopic = x.Name != "" && len(m.Record.Headers) > 0 && topickey.MayHaveHeader(m.Record.Headers[0].Value)
	} else if m.Fields.Flags&wire.HasHeaders != 0 {
		if extraKeys, hasTopic, err = routingHeaders(m.Fields.Headers); err != nil {
			return to, err
		}
	}
	if m.OnlyKey {
		extraKeys = nil
	}
	if len(extraKeys) > 0 || hasTopic {
		return ch.resolveUncached(m, x, extraKeys), nil
	}
	cache := &ch.routes
	if revision := ch.client.broker.view.Revision(); revision != cache.revision {
		cache.clear()
		cache.revision = revision
	}
	cache.key = append(append(append(cache.key[:0], m.Exchange...), 0), m.Key...)
	if cache.lastQueues != nil && bytes.Equal(cache.key, cache.lastKey) {
		return topology.Resolved{Queues: cache.lastQueues}, nil
	}
	if to.Queues = cache.queues[string(cache.key)]; to.Queues == nil {
		if to = ch.resolveUncached(m, x, nil); !to.ByKey || len(to.Queues) == 0 {
			return to, nil
		}
		cache.add(to.Queues)
	}
	cache.lastKey, cache.key, cache.lastQueues = cache.key, cache.lastKey, to.Queues
	return to, nil
}

// routingHeaders returns the keys in CC and BCC, and whether a header has an MQTT topic. Most messages have none of them,
// and take one pass.
func routingHeaders(headers wire.Table) (extraKeys [][]byte, hasTopic bool, err error) {
	var hasCopies bool
	for name, _, rest, ok := headers.Next(); ok; name, _, rest, ok = rest.Next() {
		switch string(name) {
		case "CC", "BCC":
			hasCopies = true
		case topickey.Header:
			hasTopic = true
		}
	}
	if hasCopies {
		extraKeys, err = message.Copies(headers)
	}
	return extraKeys, hasTopic, err
}

func (ch *Channel) resolveUncached(m *Message, x *Exchange, extraKeys [][]byte) topology.Resolved {
	b, cache := ch.client.broker, &ch.routes
	cache.message = route.Message{Key: m.Key, More: extraKeys, Draw: b.forwarder.random.next()}
	if x.Name != "" { // the default exchange needs only the keys
		cache.message.Fields = m.fields()
	}
	to := b.view.Resolve(ch.client.vhost, x, &cache.message)
	cache.message = route.Message{} // its fields would keep the message's body in memory
	return to
}
