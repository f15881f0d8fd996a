package amqp10

import (
	"trine/internal/protocol/rabbitmq/amqp10/management"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/encoding"
	amqpwire "trine/internal/protocol/rabbitmq/wire"
)

// managementCredit is the number of requests that a client may send ahead.
const managementCredit = 8

// managementTarget receives the requests of a link pair: two links with the same name to and from the management node.
type managementTarget struct {
	link    *incomingLink
	replies *managementSource // the other half, as of the last request
}

// managementSource sends the responses of a link pair.
type managementSource struct {
	link      *outgoingLink
	requests  *incomingLink // the other half, as of the last request
	responses [][]byte      // waiting for credit or for the session's window
}

// checkPairing returns an error unless the link can be one half of a link pair.
func (e *endpoint) checkPairing() error {
	v, _ := e.request.Properties.Get("paired")
	if paired, _ := v.Bool(); !paired {
		return wire.Errorf(wire.InvalidField, "Link property 'paired' is not set to boolean value 'true'")
	}
	for _, other := range e.session.links {
		if other == nil || other.common().name != e.name || string(other.common().address) != management.Address {
			continue
		}
		if _, incoming := other.(*incomingLink); incoming == (e.request.Role == wire.Sender) {
			return wire.Errorf(wire.PreconditionFailed, "management link pair %q already has a link in this direction", e.name)
		}
	}
	return nil
}

func (l *incomingLink) attachManagement() {
	if !l.failed(l.checkPairing()) {
		reply := l.reply()
		reply.Properties = l.request.Properties
		l.accept(reply, &managementTarget{link: l}, managementCredit)
	}
}

func (l *outgoingLink) attachManagement() {
	if !l.failed(l.checkPairing()) {
		reply := l.reply()
		reply.Properties = l.request.Properties
		l.source, l.settled = &managementSource{link: l}, true
		l.sendReply(reply)
	}
}

// findReplies returns the other half of the link pair, or nil if it is not attached.
func (t *managementTarget) findReplies() *managementSource {
	for _, other := range t.link.session.links {
		if out, ok := other.(*outgoingLink); ok && out.name == t.link.name {
			if replies, ok := out.source.(*managementSource); ok {
				return replies
			}
		}
	}
	return nil
}

func (t *managementTarget) receive(d delivery, request []byte) {
	s, replies := t.link.session, t.findReplies()
	switch {
	case replies == nil:
		s.fail(wire.Errorf(wire.PreconditionFailed, "received transfer on half open management link pair"))
		return
	case !d.settled:
		t.link.settle(d.id, d.id, wire.State{Kind: encoding.Accepted})
	}
	t.replies, replies.requests = replies, t.link
	management.Handle(s.ch, request, func(response []byte, err *amqpwire.Error) {
		switch {
		case s.ended:
		case err == nil:
			replies.responses = append(replies.responses, response)
			replies.serve()
		case err.Hard:
			s.conn.close(wire.Errorf(wire.UnauthorizedAccess, "%s", err.Text))
		case err.Code == amqpwire.AccessRefused:
			s.fail(err)
		default:
			s.fail(wire.Errorf(wire.InvalidField, "%s", err.Text))
		}
	})
}

// pending withholds credit while a response waits, which limits the memory of a client that does not read them.
func (t *managementTarget) pending() int {
	if t.replies == nil {
		return 0
	}
	return len(t.replies.responses) * managementCredit
}

func (t *managementTarget) close() {}

func (src *managementSource) serve() {
	l := src.link
	for len(src.responses) > 0 && l.credit > 0 && l.session.canSend() {
		response := src.responses[0]
		src.responses = src.responses[1:]
		if err := l.send(payload{1: response}); err != nil {
			l.session.fail(err)
			return
		}
	}
	if len(src.responses) > 0 && l.credit > 0 || l.sending() {
		l.schedule()
		return
	}
	// RabbitMQ's Go client can send its first request before it has granted credit for the response.
	if l.answer(int64(len(src.responses)), encoding.Value{}); len(src.responses) > 0 {
		return
	}
	src.responses = nil
	if src.requests != nil {
		src.requests.grantCredit()
	}
}

func (src *managementSource) stop() { src.responses = nil }

func (src *managementSource) detach(done func()) { done() }
