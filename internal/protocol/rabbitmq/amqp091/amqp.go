package amqp091

import (
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model"
)

// Options configures the Broker that New creates.
type Options = model.Options

// Front serves AMQP 0-9-1 on one node.
type Front struct {
	*model.Broker
}

// New creates the node's Broker, and returns its AMQP 0-9-1 front end.
func New(c front.Core, o Options) *Front { return &Front{Broker: model.NewBroker(c, o)} }

// Open implements socket.Options.Open.
func (f *Front) Open(w socket.Wire) socket.Conn {
	c := newConn(f, w)
	c.Client = f.Connect(w, model.AMQP091, c)
	return c
}
