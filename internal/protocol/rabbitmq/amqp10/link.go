package amqp10

import (
	"slices"

	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/model"
)

// link is an incomingLink or an outgoingLink.
type link interface {
	common() *endpoint
	onFlow(f wire.Flow)
	// stop frees what the link keeps in the front end. Nothing is sent on it afterward.
	stop()
	// detach ends the link's publisher or consumer after stop, and then calls done.
	detach(done func())
}

// endpoint is the state that all links have.
type endpoint struct {
	session       *session
	name          string
	handle        uint32
	address       []byte       // of the server's terminus; nil for the anonymous relay
	request       *wire.Attach // the client's attach, until it is answered
	temporary     *model.Queue // deleted with the link
	size          int          // counted in conn.attachBytes
	stopped       bool
	deliveryCount uint32
	credit        uint32
}

func (e *endpoint) common() *endpoint { return e }

func (e *endpoint) stop() {
	e.stopped = true
	e.session.conn.attachBytes -= e.size
}

var supportedOutcomes = []string{"amqp:accepted:list", "amqp:rejected:list", "amqp:released:list", "amqp:modified:list"}

// A link keeps its attach frame and what was parsed from it. The bytes beyond attachBytesFree of each frame are limited
// to attachBytesMax per connection.
const (
	attachBytesFree = 1 << 10
	attachBytesMax  = 8 << 20
)

func (s *session) onAttach(a *wire.Attach, size int) {
	if a.Handle > s.handleMax {
		s.fail(wire.Errorf(wire.FramingError, "link handle value (%d) exceeds maximum link handle value (%d)",
			a.Handle, s.handleMax))
		return
	}
	if s.links[a.Handle] != nil {
		s.fail(wire.Errorf(wire.HandleInUse, "handle %d is already associated with a link", a.Handle))
		return
	}
	e := endpoint{session: s, name: a.Name, handle: a.Handle, request: a, size: max(size-attachBytesFree, 0)}
	var start func()
	if a.Role == wire.Sender {
		l := &incomingLink{endpoint: e}
		s.links[a.Handle], start = l, l.attach
	} else {
		l := &outgoingLink{endpoint: e}
		s.links[a.Handle], start = l, l.attach
	}
	err := checkAttach(a)
	if s.conn.attachBytes += e.size; s.conn.attachBytes > attachBytesMax {
		err = wire.Errorf(wire.ResourceLimitExceeded, "the names, properties and filters of the connection's links "+
			"exceed %d bytes", attachBytesMax)
	}
	if err != nil {
		s.links[a.Handle].common().fail(err)
		return
	}
	start()
}

// checkAttach refuses the features of the standard that RabbitMQ does not implement.
func checkAttach(a *wire.Attach) *wire.Error {
	switch {
	case a.Coordinator:
		return notImplemented("Transactions not supported")
	case a.Recovery:
		return notImplemented("Link recovery not supported")
	case a.ReceiverSettleMode == wire.Second && a.SenderSettleMode != wire.Settled:
		return notImplemented("rcv-settle-mode second not supported")
	case a.Source == nil:
		return nil
	}
	for _, outcome := range a.Source.Outcomes {
		if !slices.Contains(supportedOutcomes, outcome) {
			return notImplemented("Outcomes not supported: " + outcome)
		}
	}
	return nil
}

// reply returns the answer to the client's attach, with the fields that repeat the request.
func (e *endpoint) reply() *wire.Attach {
	a := e.request
	reply := &wire.Attach{Name: a.Name, Handle: a.Handle, Role: !a.Role, SenderSettleMode: a.SenderSettleMode,
		ReceiverSettleMode: a.ReceiverSettleMode, Source: a.Source, Target: a.Target}
	if reply.Role == wire.Sender {
		reply.InitialDeliveryCount = wire.Some(0)
	}
	return reply
}

// failed calls fail and returns true if err is not nil. It also returns true if the link was stopped meanwhile.
func (e *endpoint) failed(err error) bool {
	if err != nil {
		e.fail(err)
	}
	return e.stopped
}

// fail detaches or refuses the link with an error. As in RabbitMQ, a missing permission ends the whole session.
func (e *endpoint) fail(err error) {
	s := e.session
	if e.stopped {
		return
	}
	if isDenial(err) {
		s.fail(err)
		return
	}
	reason := convertError(err)
	if reason.Description != "" {
		s.conn.RecordRefusal("link", reason)
	}
	if e.request != nil {
		refusal := e.reply()
		if refusal.Role == wire.Sender {
			refusal.Source = nil
		} else {
			refusal.Target = nil
		}
		s.send(refusal)
	}
	s.send(&wire.Detach{Handle: e.handle, Closed: true, Error: reason})
	l := s.links[e.handle]
	s.links[e.handle] = nil
	s.closeLink(l, func() {})
}

// onDetach answers the client's detach once the link's messages are requeued and its temporary queue is deleted.
func (s *session) onDetach(d *wire.Detach) {
	l := s.links[d.Handle]
	delete(s.links, d.Handle)
	if l == nil {
		return
	}
	reply, resume := &wire.Detach{Handle: d.Handle, Closed: d.Closed}, s.ch.Suspend()
	s.closeLink(l, func() { resume(func() { s.send(reply) }) })
}

func (s *session) closeLink(l link, done func()) {
	l.stop()
	l.detach(func() {
		if q := l.common().temporary; q != nil && !s.ended {
			s.ch.DeleteTemporaryQueue(q, done)
		} else {
			done()
		}
	})
}
