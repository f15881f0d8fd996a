package amqp10

import (
	"errors"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/model"
	amqpwire "trine/internal/protocol/rabbitmq/wire"
)

// convertError returns the AMQP 1.0 form of an error of the model.
func convertError(err error) *wire.Error {
	if e := (*wire.Error)(nil); errors.As(err, &e) {
		return e
	}
	reply, condition := model.AsReply(err), wire.InternalError
	switch {
	case errors.Is(err, model.ErrQueueUnavailable): // not-found would make clients give up
	case errors.Is(err, model.ErrQueueLimit):
		condition = wire.ResourceLimitExceeded
	case reply.Code == amqpwire.AccessRefused || isDenial(err):
		condition = wire.UnauthorizedAccess
	case reply.Code == amqpwire.NotFound:
		condition = wire.NotFound
	case reply.Code == amqpwire.ResourceLocked:
		condition = wire.ResourceLocked
	case reply.Code == amqpwire.PreconditionFailed:
		condition = wire.PreconditionFailed
	case reply.Code == amqpwire.NotAllowed:
		condition = wire.NotAllowed
	case reply.Code == amqpwire.NotImplemented:
		condition = wire.NotImplemented
	}
	// RabbitMQ words these two errors differently in AMQP 1.0.
	text := strings.Replace(reply.Text, "cannot publish to internal", "forbidden to publish to internal", 1)
	text, _, _ = strings.Cut(text, ". It could be originally declared")
	return wire.Errorf(condition, "%s", text)
}

// isDenial reports whether err is about a missing permission.
func isDenial(err error) bool {
	var reply *amqpwire.Error
	return errors.As(err, &reply) && (acl.IsDenial(reply) || core.KindOf(reply.Cause) == core.Denied)
}

// cancelError returns the reason for detaching a link whose queue can no longer be used.
func cancelError(err error) error {
	switch {
	case errors.Is(err, model.ErrQueueUnavailable):
		return wire.Errorf(wire.IllegalState, "%s", model.AsReply(err).Text)
	case model.AsReply(err).Code == amqpwire.NotFound:
		return &wire.Error{Condition: wire.ResourceDeleted}
	}
	return err
}

func notImplemented(text string) *wire.Error { return wire.Errorf(wire.NotImplemented, "%s", text) }
