package rocketmq

import (
	"strings"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/acl"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
)

// auditChangingHandlers makes the handlers of administrative changes record them.
func auditChangingHandlers() {
	for code, handle := range handlers {
		if remoting.IsChange(code) {
			handlers[code] = func(c *Conn, now core.Now) {
				c.Audit(c.guard.User())
				handle(c, now)
			}
		}
	}
}

// auditCreation returns a function that records the automatic creation of a topic by the present request, and then
// calls done. Of the sends that wait for the same topic on this node, only the first is recorded.
func (c *Conn) auditCreation(topic string, done func(error)) func(error) {
	if !socket.Auditing(c.W) || strings.HasPrefix(topic, topology.RetryPrefix) {
		return done
	}
	if _, inProgress := c.f.creating.LoadOrStore(topic, true); inProgress {
		return done
	}
	r := remoting.Change("topic.create", topic, "automatic", "true")
	r.User = c.Cmd.Str("AccessKey")
	if _, unsigned := c.W.(acl.Known); unsigned {
		r.User = c.guard.User()
	}
	return func(err error) {
		if r.Outcome = audit.OutcomeOf(err); err != nil {
			r.Reason = err.Error()
		}
		socket.Audit(c.W, r)
		c.f.creating.Delete(topic)
		done(err)
	}
}
