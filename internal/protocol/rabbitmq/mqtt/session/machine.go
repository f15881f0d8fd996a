package session

import (
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/statemachine"
)

// Machine implements statemachine.Machine for one partition. An event's What is a *Request, and its key is the
// session's Key, or empty for List and Count. The reply is an *Answer or an error.
type Machine struct {
	// OutboxMemory and WillMemory may be set, together, before the first use.
	OutboxMemory, WillMemory Memory
	// ExpiryMax is the configured limit on expiry intervals. It replaces the default limit that an earlier release has
	// applied to a stored session, if that is shorter.
	ExpiryMax uint32

	sessions         map[Key]*session
	total, connected int
	willBytes        int
	outboxBytes      int
	leading          bool // outboxBytes and willBytes are counted in their Memory

	// nodes has an entry for each node whose failure is awaited or known. It is true if the node has failed.
	nodes map[Node]bool
}

type effects = statemachine.Effects

// New returns an empty Machine.
func New() *Machine {
	return &Machine{sessions: map[Key]*session{}, nodes: map[Node]bool{}}
}

// End implements statemachine.Machine.
func (*Machine) End(statemachine.Ending) {}

// Resign implements statemachine.Machine.
func (m *Machine) Resign() { m.setLeading(false) }

// Lead implements statemachine.Machine.
func (m *Machine) Lead(now core.Now, out *effects) {
	m.setLeading(true)
	for key := range m.sessions {
		m.advance(now, key, out)
	}
}

// Step implements statemachine.Machine.
func (m *Machine) Step(now core.Now, e *statemachine.Event, out *effects) {
	r, isRequest := e.What.(*Request)
	switch revoke, isRevoke := e.What.(Revoke); {
	case isRevoke:
		m.revoke(now, revoke.VHost, out)
	case !isRequest:
		m.advance(now, Key(e.Key), out)
	case r.Op == Connect || r.Op == Delete:
		m.take(now, e.ID, r, out)
	case r.Op == Update || r.Op == Disconnect:
		m.update(now, e.ID, r, out)
	case r.Op == Inspect:
		out.Reply(e.ID, m.session(r.Key).inspect())
	case r.Op == List:
		out.Reply(e.ID, m.list(r))
	default:
		answer := &Answer{Total: m.total, Connected: m.connected}
		out.Replies = append(out.Replies, statemachine.Reply{ID: e.ID, What: answer, Unproved: true})
	}
}

// session returns the state of a key, which is empty if the key is unknown.
func (m *Machine) session(key Key) *session {
	if s := m.sessions[key]; s != nil {
		return s
	}
	return &session{}
}

// take serves Connect and Delete. It first ends the previous connection, and the previous session if necessary.
func (m *Machine) take(now core.Now, id uint64, r *Request, out *effects) {
	s, c := m.session(r.Key), &change{key: r.Key}
	owner, ends := s.owner(), r.CleanStart || r.Op == Delete
	switch {
	case s.revoked:
		out.Reply(id, &Answer{Code: Wait})
		return
	case r.Op == Connect && owner == r.Owner:
		out.Reply(id, s.connectAnswer())
		return
	case owner != Owner{} && owner != r.Replace && !m.nodes[owner.Node]:
		out.Reply(id, &Answer{Code: InUse, Owner: owner, User: s.header.User})
		return
	case owner != Owner{} || ends && s.header != nil && s.header.Expiry != 0:
		h := *s.header
		if ends {
			h.Expiry = 0
		}
		s.disconnect(now, h, s.will, c)
	default:
		s.settle(now, s.header, s.will, c)
	}
	switch {
	case len(c.records) > 0:
		m.write(id, c, out, func(now core.Now, out *effects) bool {
			m.take(now, id, r, out)
			return true
		})
	case s.discarding, s.header != nil && s.header.expired(now), s.outboxState() == OutboxUnrouted && !r.Impatient:
		out.Reply(id, &Answer{Code: Wait})
		m.advance(now, r.Key, out)
	case r.Op == Delete:
		out.Reply(id, &Answer{})
		m.advance(now, r.Key, out)
	case s.header == nil && m.total >= SessionsMax, m.willsFull(r.Will.size() - s.will.size()),
		r.Will != nil && len(s.outbox) > 0 && m.outboxesFull(r.Will.size()): // each connection could add a will
		out.Reply(id, &Answer{Code: Full})
		m.advance(now, r.Key, out)
	default:
		m.connect(now, id, r, s, out)
	}
}

// connect assigns an offline or new session to its new owner. A will that is still delayed is canceled.
func (m *Machine) connect(now core.Now, id uint64, r *Request, s *session, out *effects) {
	h := header{Owner: r.Owner, User: r.User, Since: now.Wall, Resumed: s.header != nil}
	if h.Resumed {
		if h.State, h.Rejected = s.header.State, s.header.Rejected; r.User != s.header.User {
			h.Received, h.Refused, h.Repeats = nil, nil, nil // another user must not make this one's messages look like duplicates
		}
	}
	h.Expiry, h.ExpiryChosen, h.Durable = r.State.Expiry, r.State.ExpiryChosen, h.Durable || r.State.Durable
	c, complete := &change{key: r.Key}, h.SentComplete
	h.SentComplete = false
	s.releaseOrphans(&h, c)
	c.put(headerRecord, 0, h.fields)
	if r.Will != nil {
		c.put(willRecord, 0, r.Will.fields)
	} else if s.will != nil {
		c.put(willRecord, 0, nil)
	}
	m.write(id, c, out, func(_ core.Now, out *effects) bool {
		answer := m.session(r.Key).connectAnswer()
		answer.State.SentComplete = complete
		out.Reply(id, answer)
		return false
	})
}

func (s *session) inspect() *Answer {
	a := &Answer{Outbox: s.outboxState()}
	if s.header != nil {
		a.Rejected = s.header.Rejected
	}
	return a
}

func (s *session) connectAnswer() *Answer {
	a := s.inspect()
	a.Present, a.State = s.header.Resumed, s.header.State
	for _, d := range s.delivered {
		a.Delivered = append(a.Delivered, d.IDs...)
	}
	return a
}

// update serves Update and Disconnect.
func (m *Machine) update(now core.Now, id uint64, r *Request, out *effects) {
	s, c := m.session(r.Key), &change{key: r.Key}
	if s.header == nil || s.owner() != r.Owner || s.revoked {
		out.Reply(id, &Answer{Code: Fenced})
		return
	}
	overflows := m.outboxesFull(outboxSize(r.Outbox)) && slices.ContainsFunc(r.Outbox, func(msg Message) bool { return s.find(msg.ID) < 0 })
	h, will := *s.header, s.will
	if s.updateOutbox(r, !overflows, c); overflows && r.Op == Update {
		if len(r.Published) > 0 { // a refused message must leave the outbox and Received together
			h.Received, h.Refused = withoutNewPackets(&s.header.State, &r.State)
			s.releaseOrphans(&h, c)
			c.put(headerRecord, 0, h.fields)
		}
		m.refuse(id, c, errOutboxFull, out)
		return
	}
	s.remember(now.Wall, r.Delivered, c)
	if !r.KeepState {
		h.State = r.State
	}
	if overflows {
		h.Received, h.Refused = withoutNewPackets(&s.header.State, &r.State)
	} else if r.Merged {
		h.Rejected = nil
	}
	s.releaseOrphans(&h, c)
	if r.DiscardWill && will != nil {
		c.put(willRecord, 0, nil)
		will = nil
	}
	if r.Op == Disconnect {
		s.disconnect(now, h, will, c)
	} else {
		c.put(headerRecord, 0, h.fields)
	}
	m.write(id, c, out, func(_ core.Now, out *effects) bool {
		out.Reply(id, &Answer{})
		return false
	})
}

var errOutboxFull = core.Fail("store QoS 2 message", core.Unavailable,
	"the messages that wait for unavailable queues have reached their limit of %d MiB per partition, or their share of --memory-max", OutboxBytesMax>>20)

// updateOutbox adds the records for a connection's changes to its outbox. It omits new messages unless grow is set.
func (s *session) updateOutbox(r *Request, grow bool, c *change) {
	for i := 0; grow && i < len(r.Outbox); i++ {
		if msg := r.Outbox[i]; s.find(msg.ID) < 0 { // after compaction, a second record would change its place
			msg.Owner = r.Owner
			c.put(outboxRecord, msg.ID, msg.fields)
		}
	}
	for _, p := range r.Progress {
		if s.find(p.ID) >= 0 {
			c.put(progressRecord, p.ID, p.fields)
		}
	}
	for _, id := range r.Published {
		if i := s.find(id); i >= 0 {
			c.removeFromOutbox(&s.outbox[i])
		}
	}
}

// refuse answers a request with an error, after it has written the records of c, if there are any.
func (m *Machine) refuse(id uint64, c *change, err error, out *effects) {
	if len(c.records) == 0 {
		out.Reply(id, err)
		return
	}
	m.write(id, c, out, func(_ core.Now, out *effects) bool {
		out.Reply(id, err)
		return false
	})
}

// remember adds the IDs of delivered messages, and removes those that are too old. d may be nil.
func (s *session) remember(now core.Stamp, d *Delivered, c *change) {
	if n := len(s.delivered); d == nil || len(d.IDs) == 0 || n > 0 && s.delivered[n-1].id() == d.id() {
		return
	}
	total := s.remembers + len(d.IDs)
	d.Added = now
	for _, old := range s.delivered {
		if total -= len(old.IDs); total < DeliveredMax && min(d.Stamp-old.Stamp, now-old.Added) <= DeliveredAge {
			break
		}
		c.put(deliveredRecord, old.id(), nil)
	}
	c.put(deliveredRecord, d.id(), d.fields)
}

// write appends a change for a request, which gets the error if that fails. Otherwise then is called, and reports
// whether it has taken care of the session's next step. then may be nil.
func (m *Machine) write(id uint64, c *change, out *effects, then func(core.Now, *effects) bool) {
	out.Write(statemachine.Write{Key: string(c.key), Records: c.records, Then: func(now core.Now, err error, out *effects) {
		switch {
		case err != nil:
			out.Reply(id, err)
			out.Wake(string(c.key), now.Mono+retryDelay)
		case then == nil || !then(now, out):
			m.advance(now, c.key, out)
		}
	}})
}

// infoTextMax bounds the will topic in an Info, so that a page of them fits in an answer.
const infoTextMax = 256

func (m *Machine) list(r *Request) *Answer {
	var keys []Key
	for key, s := range m.sessions {
		if s.header != nil && key > r.Key && strings.HasPrefix(string(key), r.Prefix) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	a := &Answer{}
	for _, key := range keys[:min(len(keys), r.Limit)] {
		s := m.sessions[key]
		info := Info{Key: key, User: s.header.User, Owner: s.header.Owner, Since: s.header.Since, Expiry: s.header.Expiry}
		if w := s.will; w != nil && len(w.Packet) > 0 {
			info.WillTopic = strings.ToValidUTF8(w.Topic[:min(len(w.Topic), infoTextMax)], "")
		}
		a.Sessions = append(a.Sessions, info)
	}
	return a
}
