package mqttclient

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	windowMax   = 200 // unacknowledged messages of a session, unless the broker allows fewer
	subscribeID = 0xFFFF
)

// Message is a published or received message.
type Message struct {
	Topic     string
	Payload   []byte
	QoS       byte
	Retain    bool
	Duplicate bool // the DUP flag
}

// Session is one client ID, which logs in as guest. Its exported fields may change only while it has no connection.
// Its methods are safe for concurrent use, except that only one call of Connect may run at a time.
type Session struct {
	ID        string
	VHost     string        // empty for the default one
	V311      bool          // use MQTT 3.1.1, in which the broker decides when a session expires
	Expiry    time.Duration // 0: a clean session
	Will      *Message
	WillDelay time.Duration

	// Timeout is the silence after which the client closes a connection. It sends PINGREQ after half of it. The broker
	// is always told a keep-alive of one minute, which is also the default.
	Timeout time.Duration
	// Receive is called for each message before that is acknowledged.
	Receive func(Message)
	// Drop, if set, sees the type of each packet after CONNACK, and reports whether to treat the packet as lost.
	Drop func(PacketType) bool

	mu       sync.Mutex
	conn     *Conn // the latest
	outbox   []*outgoing
	sent     int // the prefix of outbox that was sent on conn
	usedIDs  [windowMax + 1]bool
	received map[uint16]bool // QoS 2 messages without a PUBREL
	losses   int
}

// outgoing is a published message whose exchange is not complete.
type outgoing struct {
	Message
	id       uint16 // 0 until it is first sent
	released bool   // PUBREC has arrived
	done     func(error)
}

// Publish queues a message with QoS 1 or 2, and sends it on this and later connections until the broker responds.
// done receives the result of PUBACK or PUBREC, on the goroutine that also calls Receive.
func (s *Session) Publish(m Message, done func(error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outbox = append(s.outbox, &outgoing{Message: m, done: done})
	if s.conn != nil {
		s.conn.flush()
	}
}

// PublishAndWait is like Publish, but returns the result. If ctx ends first, the message stays queued.
func (s *Session) PublishAndWait(ctx context.Context, m Message) error {
	result := make(chan error, 1)
	s.Publish(m, func(err error) { result <- err })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("publish to %q: %w", m.Topic, ctx.Err())
	}
}

// State describes a session at one moment.
type State struct {
	Publishing int // published messages without a PUBACK or PUBCOMP
	Unreleased int // received QoS 2 messages without a PUBREL
	Losses     int // how often a persistent session was not present when the client reconnected
}

// State returns the current state.
func (s *Session) State() State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return State{len(s.outbox), len(s.received), s.losses}
}

// resume makes c the session's connection, and sends what the broker has not acknowledged.
func (s *Session) resume(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !c.Present {
		if s.conn != nil && s.Expiry > 0 {
			s.losses++
		}
		s.outbox = slices.DeleteFunc(s.outbox, func(o *outgoing) bool { return o.released })
		for _, o := range s.outbox {
			o.id, o.Duplicate = 0, false
		}
		clear(s.usedIDs[:])
		clear(s.received)
	}
	s.conn, s.sent = c, 0
	c.flush()
}

// appendUnsent appends the packets of the outbox that fit into a window. The caller holds mu.
func (s *Session) appendUnsent(to []byte, window int) []byte {
	for ; s.sent < min(len(s.outbox), window); s.sent++ {
		o := s.outbox[s.sent]
		if o.id == 0 {
			o.id = uint16(1 + slices.Index(s.usedIDs[1:], false))
			s.usedIDs[o.id] = true
		}
		if o.released {
			to = appendAck(to, PubRel, o.id)
			continue
		}
		to = s.appendPublish(to, o)
		o.Duplicate = true
	}
	return to
}

// handleAck processes a PUBACK, PUBREC or PUBCOMP.
func (s *Session) handleAck(c *Conn, p *packet) error {
	id := p.uint16()
	failure := p.failure(map[PacketType]string{PubAck: "PUBACK", PubRec: "PUBREC", PubComp: "PUBCOMP"}[p.kind])
	s.mu.Lock()
	i := slices.IndexFunc(s.outbox[:s.sent], func(o *outgoing) bool { return o.id == id })
	if i < 0 || (s.outbox[i].QoS == 1) != (p.kind == PubAck) || s.outbox[i].released != (p.kind == PubComp) {
		s.mu.Unlock()
		return fmt.Errorf("unexpected MQTT packet of type %d for packet ID %d", p.kind, id)
	}
	o := s.outbox[i]
	if p.kind == PubRec && failure == nil {
		o.released, c.out = true, appendAck(c.out, PubRel, id)
	} else {
		s.outbox, s.sent, s.usedIDs[id] = slices.Delete(s.outbox, i, i+1), s.sent-1, false
	}
	s.mu.Unlock()
	if p.kind != PubComp { // whose only failure, an unknown ID, is normal for a repeated PUBREL
		o.done(failure)
	}
	return nil
}

func (s *Session) handlePublish(c *Conn, p *packet) {
	m := Message{Topic: p.text(), QoS: p.flags >> 1 & 3, Retain: p.flags&1 != 0, Duplicate: p.flags&8 != 0}
	var id uint16
	if m.QoS > 0 {
		id = p.uint16()
	}
	if !s.V311 {
		p.properties()
	}
	if m.Payload = p.body; p.malformed {
		return
	}
	s.mu.Lock()
	repeated := m.QoS == 2 && s.received[id]
	s.mu.Unlock()
	if !repeated && s.Receive != nil {
		s.Receive(m)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch m.QoS {
	case 1:
		c.out = appendAck(c.out, PubAck, id)
	case 2:
		if s.received == nil {
			s.received = map[uint16]bool{}
		}
		s.received[id], c.out = true, appendAck(c.out, PubRec, id)
	}
}

func (s *Session) handleRelease(c *Conn, id uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.received, id)
	c.out = appendAck(c.out, PubComp, id)
}
