package amqp10

import (
	"maps"
	"math"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/model"
)

// incomingWindow is the number of transfer frames that a client may send ahead. It is renewed when half is used.
const incomingWindow = 400

// session is a session of a connection. It uses the same channel number in both directions, and the same handles.
type session struct {
	conn      *conn
	ch        *model.Channel
	channel   uint16
	handleMax uint32
	links     map[uint32]link // a nil value marks a link that the server has detached, until the client has too
	ended     bool
	backlog   []byte // frames that arrived while the session was busy

	// syncedBytes is the part of the backlog that arrived before the last unroutable message made the node synchronize
	// its metadata. Those frames need no further synchronization.
	syncedBytes int
	synced      bool // the current frame is one of them

	nextIncomingID uint32
	window         uint32 // transfers that the client may still send; an alarm hides but does not revoke them

	peerOutgoingWindow uint32 // only for listings

	nextOutgoingID uint32
	peerWindow     uint32 // transfers that the server may still send
	deliveries     uint64 // number of deliveries sent; the lower 32 bits are the next delivery ID
	unfinished     unfinishedDelivery
	transferredAt  core.Time // of the last transfer frame to the client
	unsettled      unsettledList
}

func (c *conn) onBegin(channel uint16, fields encoding.Value) *wire.Error {
	var begin wire.Begin
	if err := begin.Parse(fields); err != nil {
		return err
	}
	s := &session{conn: c, channel: channel, handleMax: min(begin.HandleMax, uint32(c.Limits.LinkMax-1)),
		links: map[uint32]link{}, nextIncomingID: begin.NextOutgoingID, peerWindow: begin.IncomingWindow,
		peerOutgoingWindow: begin.OutgoingWindow}
	var err error
	if s.ch, err = c.OpenChannel(channel, s); err != nil {
		return convertError(err)
	}
	c.sessions[channel] = s
	if !c.blocked {
		s.window = incomingWindow
	}
	s.send(&wire.Begin{RemoteChannel: wire.Some(uint32(channel)), IncomingWindow: s.window,
		OutgoingWindow: math.MaxUint32, HandleMax: s.handleMax})
	return nil
}

func (s *session) send(p wire.Performative) { s.conn.send(s.channel, p) }

// busy reports whether the session must wait before it handles another frame. The connection is Waiting while a
// token is renewed.
func (s *session) busy() bool { return s.ended || s.ch.Busy() || s.conn.Auth.Waiting() }

// postpone adds a frame to the backlog. Its bytes count toward the memory budget, which stops the reading of the socket
// if there are too many.
func (s *session) postpone(frame []byte) {
	s.backlog = append(s.backlog, frame...)
	s.conn.countBacklog(len(frame))
}

func (c *conn) countBacklog(n int) {
	c.backlogBytes += n
	c.wire.Owe(n)
}

func (s *session) dropBacklog() {
	s.conn.countBacklog(-len(s.backlog))
	s.backlog = nil
}

// Resume implements model.ChannelHandler. The backlog is processed in the next Tick, so that the event loop does not
// wait for it.
func (s *session) Resume() {
	if c := s.conn; c.backlogBytes > 0 || c.state == finishing {
		c.wire.TickAt(c.wire.Now().Mono)
	}
}

func (s *session) processBacklog() {
	for len(s.backlog) > 0 && !s.busy() {
		s.synced = s.syncedBytes > 0
		if err := s.onFrame(s.takeFrame()); err != nil {
			s.conn.fail(err)
		}
	}
	s.synced = false
}

// takeFrame removes the first frame from the backlog.
func (s *session) takeFrame() (fields encoding.Value, payload []byte) {
	f, size, _ := wire.Cut(s.backlog, len(s.backlog)) // checked on arrival
	fields, payload, _ = f.Performative()
	if s.backlog = s.backlog[size:]; len(s.backlog) == 0 {
		s.backlog = nil
	}
	s.syncedBytes = max(s.syncedBytes-size, 0)
	s.conn.countBacklog(-size)
	return fields, payload
}

// onFrame handles a frame. It returns an error only if that closes the connection.
func (s *session) onFrame(fields encoding.Value, payload []byte) (err *wire.Error) {
	switch fields.Descriptor() {
	case encoding.Transfer:
		var t wire.Transfer
		if err = t.Parse(fields); err == nil {
			s.onTransfer(&t, payload)
		}
	case encoding.Disposition:
		var d wire.Disposition
		if err = d.Parse(fields); err == nil {
			s.onDisposition(&d)
		}
	case encoding.Flow:
		var f wire.Flow
		if err = f.Parse(fields); err == nil {
			s.onFlow(&f)
		}
	case encoding.Attach:
		kept := encoding.AppendValue(nil, fields) // a copy, because the link refers to it
		fields, _, _ = encoding.Cut(kept)
		var a wire.Attach
		if err = a.Parse(fields); err == nil {
			s.onAttach(&a, len(kept))
		}
	case encoding.Detach:
		var d wire.Detach
		if err = d.Parse(fields); err == nil {
			s.onDetach(&d)
		}
	case encoding.End:
		s.onEnd()
	default:
		err = wire.Errorf(wire.IllegalState, "channel %d already has a session", s.channel)
	}
	return err
}

func (s *session) onTransfer(t *wire.Transfer, payload []byte) {
	if s.window == 0 {
		s.fail(wire.Errorf(wire.WindowViolation, "incoming window violation: the window is closed"))
		return
	}
	s.window--
	s.nextIncomingID++
	l, known := s.links[t.Handle]
	if in, ok := l.(*incomingLink); ok {
		in.onTransfer(t, payload)
	} else if !known || l != nil {
		s.fail(wire.Errorf(wire.UnattachedHandle, "Unknown link handle: %d", t.Handle))
	}
	if s.window <= incomingWindow/2 && !s.conn.blocked && !s.ended {
		s.announceWindow()
	}
}

// announceWindow sends a full window, or an empty one during an alarm.
func (s *session) announceWindow() {
	if !s.conn.blocked {
		s.window = incomingWindow
	}
	s.sendFlow(wire.Flow{})
}

// sendFlow adds the session's fields to f, and sends it.
func (s *session) sendFlow(f wire.Flow) {
	f.NextIncomingID, f.NextOutgoingID, f.OutgoingWindow = wire.Some(s.nextIncomingID), s.nextOutgoingID, math.MaxUint32
	if !s.conn.blocked {
		f.IncomingWindow = s.window
	}
	out := s.conn.wire.Out()
	b, start := wire.BeginFrame(out.B, wire.FrameAMQP, s.channel)
	out.B = f.Append(b)
	wire.SetFrameSize(out.B, start, 0)
}

func (s *session) onFlow(f *wire.Flow) {
	if int32(s.nextOutgoingID-f.NextIncomingID.Value) < 0 && f.NextIncomingID.Set {
		s.fail(wire.Errorf(wire.WindowViolation, "next-incoming-id from FLOW (%d) leads next-outgoing-id (%d)",
			f.NextIncomingID.Value, s.nextOutgoingID))
		return
	}
	s.nextIncomingID, s.peerOutgoingWindow = f.NextOutgoingID, f.OutgoingWindow
	s.peerWindow = remaining(f.IncomingWindow, f.NextIncomingID.Value, s.nextOutgoingID)
	s.continueDelivery()
	if !f.Handle.Set {
		if f.Echo {
			s.sendFlow(wire.Flow{})
		}
		return
	}
	switch l, known := s.links[f.Handle.Value]; {
	case l != nil:
		l.onFlow(*f)
	case !known:
		s.fail(wire.Errorf(wire.UnattachedHandle, "Unattached link handle: %d", f.Handle.Value))
	}
}

// remaining returns what is left of a window or credit that the peer granted when it had seen the sequence number
// seen, now that the server has reached current. See sections 2.5.6 and 2.6.7 of the standard.
func remaining(granted, seen, current uint32) uint32 {
	inFlight := int64(int32(current - seen))
	return uint32(min(max(int64(granted)-inFlight, 0), math.MaxUint32))
}

// onEnd answers the client's end once the session's messages are requeued.
func (s *session) onEnd() {
	c := s.conn
	s.abandon()
	s.ch.Close(func() {
		if c.sessions[s.channel] == s {
			s.send(&wire.End{})
			s.remove()
		}
	})
}

// fail ends the session with an error.
func (s *session) fail(err error) {
	if s.ended {
		return
	}
	s.conn.RecordRefusal("session", err)
	s.abandon()
	s.send(&wire.End{Error: convertError(err)})
	s.ch.Close(nil)
	s.remove()
}

// abandon stops all links. Closing the model's channel then requeues the unsettled messages as failed deliveries.
func (s *session) abandon() {
	s.ended = true
	s.unsettled.removeAll()
	s.dropUnfinished()
	for _, l := range s.sortedLinks() {
		l.stop()
	}
	clear(s.links)
}

// remove frees the session's channel number. If the backlog begins another session, that one gets the rest of it.
func (s *session) remove() {
	c := s.conn
	s.ch.Release()
	delete(c.sessions, s.channel)
	for len(s.backlog) > 0 {
		fields, _ := s.takeFrame()
		if fields.Descriptor() != encoding.Begin {
			continue
		}
		if err := c.onBegin(s.channel, fields); err != nil {
			s.dropBacklog()
			c.fail(err)
			return
		}
		c.sessions[s.channel].backlog, s.backlog = s.backlog, nil
	}
	s.Resume()
}

// sortedLinks returns the attached links in the order of their handles.
func (s *session) sortedLinks() (all []link) {
	for _, handle := range slices.Sorted(maps.Keys(s.links)) {
		if l := s.links[handle]; l != nil {
			all = append(all, l)
		}
	}
	return all
}
