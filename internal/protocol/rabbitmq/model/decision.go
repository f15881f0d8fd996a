package model

import (
	"context"

	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// RetryOrFail handles the error of a permission check. If a backend has yet to decide, the channel is Busy until it
// has, and retry is then called to repeat the check. Any other error, including the backend's, is passed to fail. The
// caller must have changed nothing that retry would change again.
func (ch *Channel) RetryOrFail(err error, retry func(), fail func(error)) {
	if auth.PendingIn(err) == nil {
		fail(err)
		return
	}
	c, resume := ch.client, ch.Suspend()
	go func() {
		defer socket.CloseOnPanic(c.wire)
		failure := acl.AwaitDecision(context.Background(), err)
		c.locked(func() {
			if failure == nil {
				resume(retry)
				return
			}
			if c.protocol == AMQP091 && !c.local() { // an internal error would also close the other channels
				AsReply(failure).Code = wire.AccessRefused
			}
			resume(func() { fail(failure) })
		})()
	}()
}

// Synchronizing reports whether the channel waits for the broker API. After Publish, it means that a synchronization
// of the metadata has begun.
func (ch *Channel) Synchronizing() bool { return ch.remoteCalls > 0 }

// retryOrFail is RetryOrFail for a step of an operation.
func (op operation) retryOrFail(err error, step func() error) error {
	op.RetryOrFail(err, func() { op.check(step()) }, op.fail)
	return nil
}
