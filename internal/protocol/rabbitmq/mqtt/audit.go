package mqtt

import (
	"context"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtttopic"
	"trine/internal/protocol/rabbitmq/topickey"
)

// requesterKey is the context key of the *model.Client on whose behalf a task changes the cluster metadata.
type requesterKey struct{}

// requester returns the user who makes changes, or "" for the server itself.
func requester(ctx context.Context) string {
	if c, ok := ctx.Value(requesterKey{}).(*model.Client); ok {
		return c.User()
	}
	return ""
}

// prepareAudit returns the function that records the result of changes. The server's own changes are not recorded.
func prepareAudit(ctx context.Context, changes []core.Change) (record func(error)) {
	if c, ok := ctx.Value(requesterKey{}).(*model.Client); ok {
		return c.Auditor().Prepare(changes)
	}
	return func(error) {}
}

// auditDeniedSubscription records the binding that a subscription would have created, if err is a denial.
func (c *conn) auditDeniedSubscription(filter string, relayed bool, err error) {
	if acl.IsDenial(err) {
		_, topics, _ := mqtttopic.SplitShared(filter)
		key, _ := topickey.Binding(topics)
		c.Auditor().RecordBinding("binding.create", model.Binding{Source: c.server.settings.Exchange,
			Destination: c.queueFor(filter, relayed), ToQueue: true, Key: key}, err)
	}
}

// auditCleanStart records the deletion of a stored session's queue q, which may be nil, by a CONNECT that has ended with
// err. The registry's leader carries out that deletion, and does not know the user.
func (c *conn) auditCleanStart(cleanStart bool, q *model.Queue, err error) {
	if !cleanStart || q == nil || q.Exclusive {
		return
	}
	if current := c.server.view.Queue(q.VHost, q.Name); current == nil || current.Stream.ID != q.Stream.ID {
		err = nil
	}
	c.Auditor().Record("queue.delete", q.Name, err)
}
