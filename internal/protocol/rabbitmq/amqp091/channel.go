package amqp091

import (
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/wire"
)

// channel is one channel of a connection.
//
//	open ──▶ closing (channel.close was sent; all but close-ok is dropped)
//	  │          │
//	  └──────────┴──▶ dead (no longer in conn.channels)
type channel struct {
	*model.Channel
	c       *conn
	id      uint16
	closing bool
	dead    bool

	current wire.ID      // the method in progress, which errors refer to
	then    func() error // what goes on once nothing is awaited, before the backlog
	backlog []byte       // whole frames that came meanwhile
	queued  bool         // in conn.due

	// Messages that arrived before the last synchronization of the metadata began do not need another one.
	syncedBytes int    // the length of their frames at the front of the backlog
	syncedRead  uint64 // conn.reads when it began; the frames of that read that are not parsed yet count too

	lastQueue        string // what "" means in most methods
	mode             model.Mode
	content          content
	message          model.Message // reused for each publish
	publisher        *model.Publisher
	confirmedThrough uint64
	tx               tx

	lastTag     uint64 // the delivery tag given out last
	unacked     Deliveries[consumer]
	consumers   map[string]*consumer // by tag
	notices     []string             // tags of those that ended, and whose client is to be told
	order       []*consumer          // the same, as they came
	getters     map[getterKey]*consumer
	prefetch    int         // of consumers to come; 0: no limit
	shared      int         // of all consumers together; 0: no limit
	outstanding int         // delivered to consumers and not settled, where shared limits
	keeps       bool        // a consumer has messages that were kept back
	throttled   []*consumer // by the shared limit
	reply       *consumer   // of direct reply-to
}

// channelFrame takes a frame of a channel other than 0.
func (c *conn) channelFrame(now core.Now, f wire.Frame) error {
	if c.recent == nil || c.recent.id != f.Channel || c.recent.dead {
		c.recent = c.channels[f.Channel]
	}
	ch := c.recent
	if ch == nil {
		return c.firstFrame(f)
	}
	if ch.closing {
		if f.Type == wire.FrameMethod {
			switch wire.PeekID(f.Payload) {
			case wire.IDChannelCloseOk:
				ch.forget()
				c.refused[ch.id] = struct{}{}
			case wire.IDChannelClose:
				c.send(ch.id, &wire.ChannelCloseOk{})
				ch.forget()
			}
		}
		return nil
	}
	if ch.Busy() || len(ch.backlog) > 0 {
		ch.keep(f)
		return nil
	}
	return ch.settle(ch.frame(now, f))
}

// firstFrame takes a frame of a channel that is not open.
func (c *conn) firstFrame(f wire.Frame) error {
	_, refused := c.refused[f.Channel]
	if f.Type != wire.FrameMethod {
		if refused {
			return nil
		}
		return errNoMethod()
	}
	switch id := wire.PeekID(f.Payload); id {
	case wire.IDChannelOpen:
		delete(c.refused, f.Channel)
	case wire.IDChannelCloseOk: // both sides closed it at once
		return nil
	case wire.IDChannelClose:
		c.send(f.Channel, &wire.ChannelCloseOk{})
		return nil
	default:
		if refused {
			return nil
		}
		return &wire.Error{Code: wire.ChannelError, ID: id, Text: "expected 'channel.open'"}
	}
	if len(c.channels) >= c.chanMax {
		return wire.Errorf(wire.NotAllowed, "number of channels opened (%d) has reached the negotiated "+
			"channel_max (%d)", len(c.channels), c.chanMax)
	}
	if _, err := wire.ParseMethod(f.Payload); err != nil {
		return err
	}
	if err := c.openChannel(f.Channel); err != nil {
		return withID(err, wire.IDChannelOpen)
	}
	c.send(f.Channel, &wire.ChannelOpenOk{})
	return nil
}

func (c *conn) openChannel(id uint16) (err error) {
	ch := &channel{c: c, id: id, consumers: map[string]*consumer{}}
	if ch.Channel, err = c.OpenChannel(id, ch); err != nil {
		return err
	}
	ch.publisher = ch.NewPublisher(model.PublisherOptions{OnOutcomes: ch.confirm, OnReturn: ch.giveBack,
		OnError: func(_ uint64, err error) { ch.abort(err) }})
	if a, ok := c.w.Info().Local.(*InProcessAddr); ok && a.Refusing != nil {
		ch.publisher.RetryRefused(a.Refusing)
	}
	c.channels[id] = ch
	return nil
}

// errNoMethod is the reply to content where a method must stand.
func errNoMethod() error {
	return wire.Errorf(wire.UnexpectedFrame, "expected method frame, got non method frame instead")
}

// keep puts a frame off until the channel goes on.
func (ch *channel) keep(f wire.Frame) {
	before := len(ch.backlog)
	ch.backlog = wire.AppendFrame(ch.backlog, f.Type, f.Channel, f.Payload)
	ch.c.w.Owe(len(ch.backlog) - before)
	if ch.syncedRead == ch.c.reads {
		ch.syncedBytes = len(ch.backlog)
	}
}

// workOff takes the frames that were put off, until one makes the channel wait.
func (ch *channel) workOff(now core.Now) error {
	b := ch.backlog
	ch.backlog = nil
	done := 0
	for done < len(b) && !ch.Busy() && !ch.dead && !ch.closing {
		f, n, err := wire.Cut(b[done:], ch.c.frameMax)
		if err != nil || n == 0 {
			return err // what was kept was whole
		}
		done += n
		ch.message.Synced = ch.syncedBytes > 0
		ch.syncedBytes = max(ch.syncedBytes-n, 0)
		err = ch.settle(ch.frame(now, f))
		if ch.message.Synced = false; err != nil {
			return err
		}
	}
	if ch.syncedRead == ch.c.reads {
		ch.syncedBytes = len(b) - done
	}
	ch.c.w.Owe(-done)
	if ch.dead || ch.closing {
		ch.c.w.Owe(done - len(b))
		return nil
	}
	if done < len(b) {
		ch.backlog = append(b[done:len(b):len(b)], ch.backlog...)
	}
	return nil
}

// settle ends the channel where its error is one of a channel's, and gives on those
// that end the connection.
func (ch *channel) settle(err error) error {
	if err == nil {
		return nil
	}
	e := model.AsReply(err)
	if e.Connection() {
		return e
	}
	ch.fail(e)
	return nil
}

// fail closes the channel by an error.
func (ch *channel) fail(e *wire.Error) {
	if ch.dead || ch.closing {
		return
	}
	ch.c.f.Log().Info("channel closed due to client error", "front", "amqp",
		"client", ch.c.w.Info().Remote, "channel", ch.id, "reply", e.Code, "text", e.Text)
	ch.c.remember(e)
	ch.discard()
	ch.c.endTurn()
	ch.c.send(ch.id, &wire.ChannelClose{Code: e.Code, Text: e.ReplyText(), Class: e.ID.Class(),
		Method: e.ID.Method()})
	ch.Close(nil)
}

// frame takes a frame of an open channel. Its error is one of a channel or of a
// connection.
func (ch *channel) frame(now core.Now, f wire.Frame) error {
	if f.Type != wire.FrameMethod {
		return ch.contentFrame(now, f)
	}
	id := wire.PeekID(f.Payload)
	if ch.content.expects != 0 {
		return ch.content.unexpected()
	}
	ch.current = id
	switch id { // what must not allocate
	case wire.IDBasicPublish:
		return ch.publish(f.Payload)
	case wire.IDBasicAck, wire.IDBasicNack, wire.IDBasicReject:
		var s wire.Settlement
		if err := s.Read(f.Payload); err != nil {
			return err
		}
		return withID(ch.settlement(s), id)
	}
	m, err := wire.ParseMethod(slices.Clone(f.Payload)) // an operation that waits for the cluster keeps the arguments
	if err != nil {
		return err
	}
	return withID(ch.method(m), id)
}

// withID says which method an error comes from.
func withID(err error, id wire.ID) error {
	if err == nil {
		return nil
	}
	e := model.AsReply(err)
	if e.ID == 0 {
		e.ID = id
	}
	return e
}

// method takes a method that is no publish and no settlement.
func (ch *channel) method(m wire.Method) error {
	c := ch.c
	ch.SetNoWait(changesWithoutResponse(m))
	switch m := m.(type) {
	case *wire.ChannelOpen:
		return &wire.Error{Code: wire.ChannelError, ID: m.ID(), Text: "second 'channel.open' seen"}
	case *wire.ChannelClose:
		ch.close()
		return nil
	case *wire.ChannelFlow:
		if !m.Active {
			return wire.Errorf(wire.NotImplemented, "active=false")
		}
		c.send(ch.id, &wire.ChannelFlowOk{Active: true})
		return nil
	case *wire.AccessRequest:
		c.send(ch.id, &wire.AccessRequestOk{Ticket: 1})
		return nil
	case *wire.QueueDeclare:
		return ch.queueDeclare(m)
	case *wire.QueueBind:
		return ch.queueBind(m)
	case *wire.QueueUnbind:
		return ch.queueUnbind(m)
	case *wire.QueuePurge:
		return ch.queuePurge(m)
	case *wire.QueueDelete:
		return ch.queueDelete(m)
	case *wire.ConfirmSelect:
		return ch.confirmSelect(m)
	case *wire.TxSelect:
		return ch.txSelect()
	case *wire.TxCommit:
		return ch.txCommit()
	case *wire.TxRollback:
		return ch.txRollback()
	}
	if ch.exchangeMethod(m) {
		return nil
	}
	return ch.basicMethod(m)
}

func (ch *channel) basicMethod(m wire.Method) error {
	switch m := m.(type) {
	case *wire.BasicQos:
		return ch.qos(m)
	case *wire.BasicConsume:
		return ch.consume(m)
	case *wire.BasicCancel:
		return ch.cancel(m)
	case *wire.BasicCancelOk:
		return nil // of a cancel notice
	case *wire.BasicGet:
		return ch.get(m)
	case *wire.BasicRecover:
		return ch.recover(m.Requeue, true)
	case *wire.BasicRecoverAsync:
		return ch.recover(m.Requeue, false)
	}
	return wire.Errorf(wire.CommandInvalid, "unimplemented method")
}

// abort closes the channel or the connection because the current method has failed. It does nothing if err is nil.
func (ch *channel) abort(err error) {
	if err := ch.settle(withID(err, ch.current)); err != nil {
		ch.c.broken(model.AsReply(err))
	}
}

// Resume implements model.ChannelHandler. It continues with the work that was put off.
func (ch *channel) Resume() {
	c := ch.c
	for !ch.Busy() && ch.then != nil && !ch.closing {
		then := ch.then
		ch.then = nil
		ch.abort(then())
	}
	if !ch.closing {
		ch.tellCancelled()
	}
	if !ch.Busy() && len(ch.backlog) > 0 && !ch.queued {
		ch.queued = true
		c.due = append(c.due, ch)
		c.w.TickAt(c.w.Now().Mono)
	}
	c.leaveWhenDone()
	c.endTurn()
}

// close answers the client's channel.close once all is in order.
func (ch *channel) close() {
	ch.discard()
	ch.Close(func() {
		if !ch.dead && ch.c.stage < closing {
			ch.c.send(ch.id, &wire.ChannelCloseOk{})
			ch.forget()
		}
	})
}

// discard marks the channel as closing, and frees its buffers and deliveries.
func (ch *channel) discard() {
	c := ch.c
	if c.local && ch.Active() {
		ch.releaseUnacked()
	}
	ch.closing = true
	ch.consumers, ch.order, ch.getters, ch.reply = nil, nil, nil, nil
	c.w.Owe(-len(ch.backlog))
	ch.backlog = nil
	c.coming -= ch.content.lacks()
	c.spare -= ch.content.spare()
	c.partial -= ch.content.drop()
	ch.saveDeliveryOrders()
	ch.unacked, ch.throttled = Deliveries[consumer]{}, nil
	ch.tx.clear(c)
}

// forget takes the channel out of its connection: its number is free again.
func (ch *channel) forget() {
	ch.dead = true
	ch.Release()
	delete(ch.c.channels, ch.id)
}

// Describe implements model.ChannelHandler.
func (ch *channel) Describe(info *model.ChannelInfo) {
	info.Confirms, info.Transactional = ch.mode == model.Confirmed, ch.mode == model.Transactional
	info.Prefetch, info.GlobalPrefetch, info.Unacked = ch.prefetch, ch.shared, ch.unacked.Len()
	info.Uncommitted, info.UncommittedAcks = len(ch.tx.messages), len(ch.tx.settles)
}

func (c *conn) sortedChannels() []*channel {
	return slices.SortedFunc(maps.Values(c.channels), func(a, b *channel) int { return int(a.id) - int(b.id) })
}
