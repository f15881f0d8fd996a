//go:build full

package amqp10conformance

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
)

const (
	saslHeader = "AMQP\x03\x01\x00\x00"
	amqpHeader = "AMQP\x00\x01\x00\x00"

	// Management requests have their own session, so that they do not affect the other links.
	linkChannel       = 0
	managementChannel = 1
)

// connection is a raw AMQP 1.0 client. It reports each frame that it receives as a line of the transcript.
type connection struct {
	run             *run
	name            string
	socket          net.Conn
	sessions        map[uint16]*session
	inbox           []value // SASL frames and the open frame
	closing, closed bool
}

type session struct {
	conn                 *connection
	channel              uint16
	begin                value // the broker's
	ending, ended        bool
	window               uint32
	framesIn, framesOut  uint32
	handles, deliveryIDs uint32
	links                []*link
	remoteHandles        map[uint32]*link
	sent, received       map[uint32]string // the name of each delivery, by its ID
}

type link struct {
	session           *session
	name, wireName    string
	handle            uint32
	sender            bool
	verbose, silent   bool
	attach            value // the broker's
	flows             int
	echoRequested     bool
	detaching, closed bool
	deliveryCount     uint32
	deliveries        []uint32 // their IDs
	partial           []byte
	first             value // the first transfer of the partial delivery
	frames            int
	messages          [][]value
}

func (r *run) dial(name string, node uint32) *connection {
	c := &connection{run: r, name: name, socket: must(net.Dial("tcp", r.hosts[max(node, 1)-1]+":5672")),
		sessions: map[uint16]*session{}}
	r.t.Cleanup(func() { _ = c.socket.Close() })
	r.connections[name] = c
	go c.read()
	return c
}

// read passes protocol headers and frames to the goroutine of the scenario.
func (c *connection) read() {
	for {
		header := make([]byte, 8)
		if _, err := io.ReadFull(c.socket, header); err != nil {
			break
		}
		if string(header[:4]) == "AMQP" {
			c.run.post(func() { c.inbox = append(c.inbox, str(string(header))) })
			continue
		}
		body := make(decoder, binary.BigEndian.Uint32(header)-8)
		if _, err := io.ReadFull(c.socket, body); err != nil {
			break
		}
		if len(body) > 0 {
			c.run.post(func() {
				performative := body.next()
				c.receive(binary.BigEndian.Uint16(header[6:]), performative, body)
			})
		}
	}
	c.run.post(func() {
		if !c.closed {
			c.closed = true
			c.run.print(c.name, "disconnected")
		}
	})
}

func (c *connection) write(channel uint16, performative value, payload []byte) {
	body, frameType := append(encode(performative), payload...), byte(0)
	if strings.HasPrefix(performative.kind, "sasl-") {
		frameType = 1
	}
	frame := append(binary.BigEndian.AppendUint32(nil, uint32(8+len(body))), 2, frameType)
	// If the broker has closed the socket, read reports it.
	_, _ = c.socket.Write(append(binary.BigEndian.AppendUint16(frame, channel), body...))
}

// handshake returns the protocol headers and frames that the broker sent.
func (c *connection) handshake(init, open value) []value {
	await := func(n int) { c.run.await(func() bool { return len(c.inbox) >= n || c.closed }) }
	must(io.WriteString(c.socket, saslHeader))
	await(2)
	c.write(0, init, nil)
	if await(3); c.closed || c.inbox[2].get("code").uint() != 0 {
		return c.inbox
	}
	must(io.WriteString(c.socket, amqpHeader))
	await(4)
	c.write(0, open, nil)
	await(5)
	return c.inbox
}

// session returns the session on a channel, and begins one if necessary.
func (c *connection) session(channel uint16, fields map[string]value) *session {
	if s := c.sessions[channel]; s != nil && !s.ended {
		return s
	}
	begin := parse("begin(next-outgoing-id=0 incoming-window=100000 outgoing-window=100000)").with(fields)
	s := &session{conn: c, channel: channel, window: begin.get("incoming-window").uint(),
		remoteHandles: map[uint32]*link{}, sent: map[uint32]string{}, received: map[uint32]string{}}
	c.sessions[channel] = s
	s.write(begin)
	c.run.await(func() bool { return !s.begin.null() || c.closed })
	return s
}

func (c *connection) receive(channel uint16, frame value, payload []byte) {
	if c.closed {
		return
	}
	s := c.sessions[channel]
	switch frame.kind {
	case "sasl-mechanisms", "sasl-outcome", "open":
		c.inbox = append(c.inbox, frame)
	case "close":
		if !c.closing {
			c.write(0, parse("close()"), nil)
		}
		c.closed = true
		c.run.print(c.name, frame)
		check(c.socket.Close())
	case "begin":
		s.begin = frame
	case "end":
		if !s.ending {
			s.write(parse("end()"))
		}
		s.ended = true
		c.run.print(c.name, frame)
	case "attach":
		i := slices.IndexFunc(s.links, func(l *link) bool {
			return l.attach.null() && l.wireName == frame.get("name").text && l.sender == frame.get("role").isTrue()
		})
		s.remoteHandles[frame.get("handle").uint()] = s.links[i]
		s.links[i].attached(frame)
	case "disposition":
		s.disposition(frame)
	default:
		if handle := frame.get("handle"); !handle.null() {
			s.remoteHandles[handle.uint()].receive(frame, payload)
		}
	}
}

func (s *session) write(performative value) { s.conn.write(s.channel, performative, nil) }
func (s *session) gone() bool               { return s.ended || s.conn.closed }

// disposition prints a line for each delivery, because brokers may combine them into ranges as they like.
func (s *session) disposition(frame value) {
	names, first := s.received, frame.get("first").uint()
	if frame.get("role").isTrue() {
		names = s.sent
	}
	for id := first; id <= max(first, frame.get("last").uint()); id++ {
		state := "unsettled"
		if frame.get("settled").isTrue() {
			state = "settled"
		}
		s.conn.run.print(names[id], state, frame.get("state"))
	}
}

func (s *session) flow() value {
	return parse("flow(next-incoming-id=%d incoming-window=%d next-outgoing-id=%d outgoing-window=100000)",
		s.begin.get("next-outgoing-id").uint()+s.framesIn, s.window, s.framesOut)
}

// attach sends an attach frame for l, and waits until the link is usable or has been refused.
func (s *session) attach(l *link, attach value) *link {
	l.session, l.handle = s, s.handles
	s.handles++
	s.links = append(s.links, l)
	base := parse("attach(name=%q handle=%d role=%t)", l.name, l.handle, !l.sender)
	if l.sender {
		base = base.with(map[string]value{"initial-delivery-count": number(0)})
	}
	fields := attach.fields()
	for name, v := range fields {
		if v.null() {
			delete(fields, name)
		}
	}
	attach = base.with(fields)
	l.wireName = attach.get("name").text
	s.write(attach)
	s.conn.run.await(func() bool { return l.gone() || l.flows > 0 || !l.sender && !l.terminus().null() })
	return l
}

func (l *link) gone() bool { return l.closed || l.session.gone() }

// terminus returns the broker's end of the link, which is null if the link was refused.
func (l *link) terminus() value {
	if l.sender {
		return l.attach.get("target")
	}
	return l.attach.get("source")
}

func (l *link) print(values ...any) {
	if !l.silent {
		l.session.conn.run.print(append([]any{l.name}, values...)...)
	}
}

func (l *link) attached(frame value) {
	l.attach = frame
	l.session.conn.run.variables[l.name] = l.terminus().get("address").text
	if !l.sender {
		l.deliveryCount = frame.get("initial-delivery-count").uint()
	}
	switch {
	case l.terminus().null():
		l.print("refused")
	case l.verbose:
		l.print(frame.without("name", "handle", "role"))
	}
}

func (l *link) receive(frame value, payload []byte) {
	switch frame.kind {
	case "flow":
		// A broker may renew a sender's credit whenever it likes.
		if l.flows++; !l.sender || l.echoRequested || l.verbose && l.flows == 1 {
			l.print(frame.without("next-incoming-id", "incoming-window", "next-outgoing-id", "outgoing-window", "handle"))
		}
		if !l.sender && frame.get("drain").isTrue() {
			l.deliveryCount = frame.get("delivery-count").uint()
		}
		l.echoRequested = false
	case "detach":
		if !l.detaching {
			l.session.write(parse("detach(handle=%d closed=true)", l.handle))
		}
		if l.closed = true; !l.silent || !frame.get("error").null() {
			l.session.conn.run.print(l.name, frame.without("handle"))
		}
	case "transfer":
		l.session.framesIn++
		if l.frames++; l.frames == 1 {
			l.first = frame
		}
		if l.partial = append(l.partial, payload...); !frame.get("more").isTrue() {
			l.delivered()
			l.partial, l.frames = nil, 0
		}
	default:
		panic("unexpected frame " + frame.String())
	}
}

func (l *link) delivered() {
	r, id := l.session.conn.run, l.first.get("delivery-id").uint()
	sections, immutable := decodeMessage(l.partial)
	l.deliveryCount++
	l.deliveries, l.messages = append(l.deliveries, id), append(l.messages, sections)
	l.session.received[id] = fmt.Sprintf("%s #%d", l.name, len(l.deliveries))
	line := []any{fmt.Sprintf("#%d", len(l.deliveries))}
	if l.first.get("settled").isTrue() {
		line = append(line, "presettled")
	}
	if l.frames > 1 {
		line = append(line, "split")
	}
	for _, section := range sections {
		if replyTo := section.get("reply-to"); !replyTo.null() {
			r.variables["reply-to"] = replyTo.text
		}
	}
	if line = append(line, join(sections)); r.published[immutable] {
		line = append(line, "identical")
	}
	l.print(line...)
}

// send sends a transfer frame, and returns the name of its delivery.
func (l *link) send(fields map[string]value, payload []byte) string {
	s := l.session
	if l.frames == 0 {
		l.deliveries = append(l.deliveries, s.deliveryIDs)
		s.sent[s.deliveryIDs] = fmt.Sprintf("%s #%d", l.name, len(l.deliveries))
		s.deliveryIDs++
		l.deliveryCount++
	}
	id := l.deliveries[len(l.deliveries)-1]
	transfer := parse(`transfer(handle=%d delivery-id=%d delivery-tag=binary("%d") message-format=0 settled=false)`,
		l.handle, id, len(l.deliveries)).with(fields)
	if l.frames++; !transfer.get("more").isTrue() {
		l.frames = 0
	}
	s.framesOut++
	s.conn.write(s.channel, transfer, payload)
	return s.sent[id]
}

func (l *link) grant(credit uint32, fields map[string]value) {
	flow := l.session.flow().with(map[string]value{"handle": number(l.handle),
		"delivery-count": number(l.deliveryCount), "link-credit": number(credit)}).with(fields)
	l.echoRequested = flow.get("echo").isTrue()
	l.session.write(flow)
}

func (l *link) detach(fields map[string]value) {
	l.detaching = true
	l.session.write(parse("detach(handle=%d closed=true)", l.handle).with(fields))
	l.session.conn.run.await(l.gone)
}

// request sends a management request, and returns the sections of the response. It returns nil if there is none.
func (c *connection) request(properties value, body value) []value {
	s := c.session(managementChannel, nil)
	if len(s.links) == 0 {
		attach := parse(`attach(snd-settle-mode=1 source=source(address="/management") ` +
			`target=target(address="/management") properties={:paired=true})`)
		s.attach(&link{name: "management", sender: true, silent: true}, attach)
		s.attach(&link{name: "management", silent: true}, attach)
	}
	requests, responses := s.links[0], s.links[1]
	responses.messages = nil
	responses.grant(1, nil)
	requests.send(parseArguments("settled=true").named, encode(properties, value{kind: "value", items: []value{body}}))
	c.run.await(func() bool { return len(responses.messages) > 0 || requests.gone() })
	if len(responses.messages) == 0 {
		return nil
	}
	return responses.messages[0]
}
