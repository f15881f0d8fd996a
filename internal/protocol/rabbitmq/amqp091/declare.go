package amqp091

import (
	"errors"

	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/wire"
)

// queueName returns the queue that a method refers to. An empty name means the last declared one.
func (ch *channel) queueName(name string) (string, error) {
	if name = declare.Name(name); name != "" {
		return name, nil
	}
	if ch.lastQueue == "" {
		return "", wire.Errorf(wire.NotFound, "no previously declared queue")
	}
	return ch.lastQueue, nil
}

// answer completes the current method with an error, or with ok unless the client has set no-wait.
func (ch *channel) answer(err error, noWait bool, ok wire.Method) {
	switch {
	case errors.Is(err, socket.ErrAbandoned): // the channel stays open for the messages and acknowledgments that follow
	case err != nil:
		ch.abort(err)
	case !noWait:
		ch.c.send(ch.id, ok)
	}
}

// changesWithoutResponse reports whether m declares, binds, purges or deletes something with no-wait set.
func changesWithoutResponse(m wire.Method) bool {
	switch m := m.(type) {
	case *wire.QueueDeclare:
		return m.NoWait
	case *wire.QueueBind:
		return m.NoWait
	case *wire.QueueDelete:
		return m.NoWait
	case *wire.QueuePurge:
		return m.NoWait
	case *wire.ExchangeDeclare:
		return m.NoWait
	case *wire.ExchangeDelete:
		return m.NoWait
	case *wire.ExchangeBind:
		return m.NoWait
	case *wire.ExchangeUnbind:
		return m.NoWait
	}
	return false
}

// answerWith returns a done function that calls answer.
func (ch *channel) answerWith(noWait bool, ok wire.Method) func(error) {
	return func(err error) { ch.answer(err, noWait, ok) }
}

func (ch *channel) queueDeclare(m *wire.QueueDeclare) error {
	done := func(s model.QueueStatus, err error) {
		if err == nil {
			ch.lastQueue = s.Name
		}
		ch.answer(err, m.NoWait, &wire.QueueDeclareOk{Queue: s.Name, Messages: uint32(s.Messages),
			Consumers: uint32(s.Consumers)})
	}
	if !m.Passive {
		ch.DeclareQueue(m, done)
		return nil
	}
	name, err := ch.queueName(m.Queue)
	if err == nil {
		ch.InspectQueue(name, m.NoWait, done)
	}
	return err
}

func (ch *channel) queuePurge(m *wire.QueuePurge) error {
	name, err := ch.queueName(m.Queue)
	if err == nil {
		ch.PurgeQueue(name, func(n int64, err error) { ch.answer(err, m.NoWait, &wire.QueuePurgeOk{Messages: uint32(n)}) })
	}
	return err
}

func (ch *channel) queueDelete(m *wire.QueueDelete) error {
	name, err := ch.queueName(m.Queue)
	if err == nil {
		ch.DeleteQueue(model.QueueDeletion{Name: name, IfUnused: m.IfUnused, IfEmpty: m.IfEmpty}, func(n int64, err error) {
			ch.answer(err, m.NoWait, &wire.QueueDeleteOk{Messages: uint32(n)})
		})
	}
	return err
}

func (ch *channel) queueBind(m *wire.QueueBind) error {
	b, err := ch.queueBinding(m.Exchange, m.Queue, m.RoutingKey, m.Arguments)
	if err == nil {
		ch.Bind(b, ch.answerWith(m.NoWait, &wire.QueueBindOk{}))
	}
	return err
}

func (ch *channel) queueUnbind(m *wire.QueueUnbind) error {
	b, err := ch.queueBinding(m.Exchange, m.Queue, m.RoutingKey, m.Arguments)
	if err == nil {
		ch.Unbind(b, ch.answerWith(false, &wire.QueueUnbindOk{}))
	}
	return err
}

// queueBinding returns a binding to a queue. If both queue and key are empty, the key is the queue's name.
func (ch *channel) queueBinding(exchange, queue, key string, args wire.Table) (model.Binding, error) {
	name, err := ch.queueName(queue)
	if queue == "" && key == "" {
		key = name
	}
	return model.Binding{Source: declare.Name(exchange), Destination: name, ToQueue: true, Key: key, Arguments: args}, err
}

func exchangeBinding(source, destination, key string, args wire.Table) model.Binding {
	return model.Binding{Source: declare.Name(source), Destination: declare.Name(destination), Key: key, Arguments: args}
}

// exchangeMethod handles the methods of the exchange class, and reports whether m is one.
func (ch *channel) exchangeMethod(m wire.Method) bool {
	switch m := m.(type) {
	case *wire.ExchangeDeclare:
		ch.DeclareExchange(m, ch.answerWith(m.NoWait, &wire.ExchangeDeclareOk{}))
	case *wire.ExchangeDelete:
		ch.DeleteExchange(m.Exchange, m.IfUnused, ch.answerWith(m.NoWait, &wire.ExchangeDeleteOk{}))
	case *wire.ExchangeBind:
		ch.Bind(exchangeBinding(m.Source, m.Destination, m.RoutingKey, m.Arguments),
			ch.answerWith(m.NoWait, &wire.ExchangeBindOk{}))
	case *wire.ExchangeUnbind:
		ch.Unbind(exchangeBinding(m.Source, m.Destination, m.RoutingKey, m.Arguments),
			ch.answerWith(m.NoWait, &wire.ExchangeUnbindOk{}))
	default:
		return false
	}
	return true
}
