package model

import (
	"bytes"
	"slices"

	"trine/internal/core"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model/batch"
	"trine/internal/protocol/rabbitmq/model/flow"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// Mode specifies whether the publisher of a message waits for its Outcome.
type Mode uint8

// The publishing modes.
const (
	Unconfirmed   Mode = iota // without an Outcome
	Confirmed                 // with one Outcome
	Transactional             // like Confirmed, but for a commit that waits for a CommitBarrier
)

// Message is a message to publish. The model keeps only Record, Properties and the bytes that Fields refers to, so
// reuse one Message per publisher to avoid an allocation.
type Message struct {
	Exchange, Key []byte
	ExtraKeys     [][]byte // further routing keys; if Fields is set, its CC and BCC headers are used instead
	OnlyKey       bool     // the message is not routed by ExtraKeys, CC or BCC
	Only          []string // if set, the queues whose streams have other names do not get the message
	Mode          Mode
	Mandatory     bool   // an unroutable message is counted as returned and passed to OnReturn
	Tag           uint64 // the caller's identifier, repeated in the Outcome
	Synced        bool   // a Sync has begun and finished since the message arrived, so routing needs no other
	Now           core.Now
	Record        core.Record // shared by all queues; Priority and Expires must be set
	SaveRoute     *SavedRoute // if set, Route only stores the message's queues here, for a later PublishSaved

	// Properties and Fields are those of an AMQP 0-9-1 message. Other protocols leave them nil. The model then
	// converts Record if an exchange or tracing needs them.
	Properties wire.Properties
	Fields     *wire.Fields
}

// clone returns a copy that remains valid after the caller reuses m.
func (m *Message) clone() *Message {
	kept := *m
	kept.Exchange, kept.Key, kept.ExtraKeys = bytes.Clone(m.Exchange), bytes.Clone(m.Key), nil
	for _, key := range m.ExtraKeys {
		kept.ExtraKeys = append(kept.ExtraKeys, bytes.Clone(key))
	}
	if m.Fields != nil {
		kept.Fields = new(*m.Fields)
	}
	return &kept
}

// fields returns the message's AMQP 0-9-1 properties.
func (m *Message) fields() *wire.Fields {
	if m.Fields != nil {
		return m.Fields
	}
	return message.RoutingFields(&m.Record)
}

// PublisherOptions configures a Publisher. Its functions are called with the lock held.
type PublisherOptions struct {
	// SkipSuspended makes an Outcome not wait for an exclusive queue of a suspended node. The queue still gets the
	// message if that node returns while this one is running. An Outcome does wait
	// if the queue is at its limit of waiting messages.
	SkipSuspended bool

	// OnOutcomes receives the outcomes of messages, not necessarily in order. It must not keep the slice.
	OnOutcomes func([]Outcome)
	// OnError receives an error that prevented routing, such as a missing permission or exchange. The message with
	// this tag has no Outcome.
	OnError func(tag uint64, err error)
	// OnRefusal is called for each queue that rejects a message at its length limit or because its only node is down,
	// before the message's Outcome. It is optional.
	OnRefusal func(tag uint64, q *Queue)
	// OnReturn receives an unroutable mandatory message before its Outcome. It is optional.
	OnReturn func(*Message)

	// Queue is the publisher's fixed target, if it has one. If that queue is deleted, the publisher is closed and
	// OnCancel is called.
	Queue    *Queue
	OnCancel func(err error)
	// Authorize is called when permissions change. If it refuses access, the publisher is closed and OnCancel is called.
	// It is optional, and does not replace the check of each message.
	Authorize func() error

	// Describe sets the fields that only the protocol knows. It is optional.
	Describe func(*PublisherInfo)
}

// Publisher publishes messages: it is an AMQP 0-9-1 channel, an AMQP 1.0 link or a stream publisher.
type Publisher struct {
	opts     PublisherOptions
	channel  *Channel
	closed   bool
	confirms confirmTracker

	transactional bool // its outcomes are not sent as confirmations

	authorized   bool // to write to opts.Queue, as of authorizedAt
	authorizedAt uint64

	published, confirmed, refused uint64
}

// NewPublisher adds a publisher to the channel.
func (ch *Channel) NewPublisher(o PublisherOptions) *Publisher {
	p := &Publisher{opts: o, channel: ch, confirms: confirmTracker{onRefusal: o.OnRefusal}}
	ch.publishers = append(ch.publishers, p)
	if o.Queue != nil {
		ch.client.broker.registry.watch(o.Queue.Stream.ID, ch.client)
	}
	return p
}

// Close removes the publisher. Its pending messages are still stored, but their outcomes are not reported.
func (p *Publisher) Close() {
	if p.closed {
		return
	}
	ch := p.channel
	if p.closed = true; p.confirms.retrier != nil {
		p.confirms.retrier.close()
	}
	ch.publishers = slices.DeleteFunc(ch.publishers, func(other *Publisher) bool { return other == p })
	if q := p.opts.Queue; q != nil {
		ch.client.broker.registry.unwatch(q.Stream.ID, ch.client)
	}
}

// Publish authorizes and routes a message. If the exchange is unknown or the message is unroutable, the channel is
// Busy until the metadata is synchronized. The caller checks the user-id property with Auth.CheckUserID.
func (p *Publisher) Publish(m *Message) {
	switch known, err := p.Authorize(m); {
	case err != nil:
		p.retryOrRefuse(m.clone(), err)
	case known:
		p.Route(m)
	case m.Synced:
		p.opts.OnError(m.Tag, declare.NoExchange(string(m.Exchange), p.channel.client.vhost))
	default:
		kept := m.clone()
		p.channel.FindTargetExchange(string(m.Exchange), func(_ *Exchange, err error) {
			switch {
			case p.closed:
			case err != nil:
				p.opts.OnError(kept.Tag, err)
			default:
				p.Publish(kept)
			}
		})
	}
}

// retryOrRefuse handles an error of Authorize.
func (p *Publisher) retryOrRefuse(m *Message, err error) {
	p.channel.RetryOrFail(err, func() {
		if !p.closed {
			p.Publish(m)
		}
	}, func(failure error) {
		if !p.closed || failure == err {
			p.opts.OnError(m.Tag, failure)
		}
	})
}

// Authorize is the first half of Publish, and uses m.Record only without m.Fields. Pass its error to Channel.RetryOrFail.
// If this node does not know the exchange, call FindTargetExchange and then Authorize again.
func (p *Publisher) Authorize(m *Message) (exchangeKnown bool, err error) {
	ch, rights := p.channel, &p.channel.client.rights
	if err := ch.writes.May(rights, m.Exchange); err != nil {
		return false, err
	}
	x := ch.cachedExchange(m.Exchange)
	switch {
	case x == nil:
		return false, nil
	case x.Internal:
		return true, internalExchangeError(x, rights.VHost)
	case m.Fields != nil:
		return true, ch.writes.MayKey(rights, x, m.Key, m.Fields)
	}
	var none wire.Fields
	if err = rights.CheckKeyCount(len(m.ExtraKeys)); err == nil {
		err = ch.writes.MayKey(rights, x, m.Key, &none)
	}
	if err == nil && len(m.Key) == wire.ShortMax && len(m.Record.Headers) > 0 { // a header can continue such a key
		err = ch.writes.MayKey(rights, x, m.Key, m.fields())
	}
	for i := 0; err == nil && i < len(m.ExtraKeys); i++ {
		err = ch.writes.MayKey(rights, x, m.ExtraKeys[i], &none)
	}
	return true, err
}

// CheckPublish checks the client's permissions to publish to an exchange, which need not exist.
func (ch *Channel) CheckPublish(exchange, key []byte) error {
	rights := &ch.client.rights
	if err := ch.writes.May(rights, exchange); err != nil {
		return err
	}
	if x := ch.cachedExchange(exchange); x != nil {
		return ch.writes.MayKey(rights, x, key, &wire.Fields{})
	}
	return nil
}

// Route is the second half of Publish, for a message that Authorize has accepted.
func (p *Publisher) Route(m *Message) {
	if err := p.route(m, m.Synced); err != nil {
		p.opts.OnError(m.Tag, err)
	}
}

// route adds a message to the batch. It treats the message as unroutable only if the metadata was synchronized.
func (p *Publisher) route(m *Message, synced bool) error {
	ch, c := p.channel, p.channel.client
	stale := m.Mode != Unconfirmed && !synced && !c.broker.core.Cluster().Current()
	x := ch.cachedExchange(m.Exchange)
	if x == nil {
		return declare.NoExchange(string(m.Exchange), c.vhost)
	}
	to, err := ch.resolve(m, x)
	if err != nil {
		return err
	}
	if len(m.Only) > 0 {
		to = restrict(to, m.Only)
	}
	unverified := stale && !c.broker.servedWithoutMajority(&to)
	if (!to.Routed() || to.Missing) && !synced || unverified && m.Mode == Transactional {
		p.routeAfterSync(m.clone())
		return nil
	}
	if m.SaveRoute != nil {
		m.SaveRoute.to = to
		return nil
	}
	return p.publishTo(m, &to, unverified)
}

// publishTo adds a routed message to the batch, or returns it if it has no queue.
func (p *Publisher) publishTo(m *Message, to *topology.Resolved, unverified bool) error {
	ch, c := p.channel, p.channel.client
	if m.Mode == Unconfirmed { // only an error can tell this publisher
		if q := firstReadOnly(to.Queues, to.Stores); q != nil {
			return readOnlyError(q)
		}
	}
	c.broker.setTimestamps(m)
	p.countRouted(m, len(to.Queues)+len(to.Stores))
	if !to.Routed() && m.Mandatory && p.opts.OnReturn != nil {
		p.opts.OnReturn(m)
	}
	if c.traced() {
		ch.tracePublish(m, to.Queues)
	}
	p.enqueue(m, to, unverified)
	return nil
}

// routeAfterSync routes m again once this node knows every binding that was confirmed before m arrived.
func (p *Publisher) routeAfterSync(m *Message) {
	resume := p.channel.Await()
	p.channel.client.broker.core.Cluster().SyncFor(0, func(err error) {
		resume(func() {
			if p.closed {
				return
			}
			if err != nil {
				p.opts.OnError(m.Tag, metadataError(err))
			} else if err := p.route(m, true); err != nil {
				p.opts.OnError(m.Tag, err)
			}
		})
	})
}

func firstReadOnly(targets ...[]*Queue) *Queue {
	for _, queues := range targets {
		for _, q := range queues {
			if q.Stream.Role != core.RoleOwn {
				return q
			}
		}
	}
	return nil
}

// Enqueue stores a message in a queue without routing or permission checks.
func (p *Publisher) Enqueue(m *Message, q *Queue) {
	p.enqueue(m, &topology.Resolved{Queues: []*Queue{q}}, false)
}

func (p *Publisher) enqueue(m *Message, to *topology.Resolved, unverified bool) {
	c := p.channel.client
	c.Flow.Receive(m.Now.Mono, len(m.Record.Value))
	var seq uint64
	if m.Mode != Unconfirmed {
		seq, p.transactional = p.confirms.add(m, to, unverified), m.Mode == Transactional
	}
	if unverified {
		p.verifyRoute(m.clone(), slices.Concat(to.Queues, to.Stores), seq)
	}
	c.pipeline = pipeline{received: c.pipeline.received + 1, publisher: p}
	for _, q := range to.Queues {
		switch {
		case !q.Relay:
			p.appendTo(q, m, &m.Record, seq)
		case !q.Homeless() || c.broker.flow.IsLocal(q): // no Outcome waits for a relay, and a suspended one misses the message
			c.Flow.Admit(q, &m.Record, batch.Patient)
		}
	}
	for _, q := range to.Stores {
		p.appendTo(q, m, new(c.storeRecord(m, q.Store)), seq)
	}
	if len(p.confirms.outcomes) > 0 {
		p.reportOutcomes()
	}
}

// appendTo adds a message's record for one queue to the batch.
func (p *Publisher) appendTo(q *Queue, m *Message, r *core.Record, seq uint64) {
	if p.opts.SkipSuspended && m.Mode == Confirmed && q.Exclusive && q.Homeless() {
		g := p.channel.client.Flow.Admit(q, r, batch.Patient)
		if g != nil {
			p.confirms.record(seq, q, nil)
			return
		}
	}
	if t := p.confirms.retrier; t == nil || m.Mode != Confirmed || len(m.Exchange) == 0 || !t.hold(q, *r, seq) {
		p.appendNow(q, m, r, seq)
	}
}

func (p *Publisher) appendNow(q *Queue, m *Message, r *core.Record, seq uint64) {
	c := p.channel.client
	if m.Mode == Confirmed && c.broker.flow.LacksReplica(q) { // fail now, so that the connection's other messages do not wait
		p.confirms.answer(seq, q, flow.ErrNoReplica)
		return
	}
	if q.Shared != nil {
		r = new(convert.Keyed(*r))
	}
	dated := q.Dated(*r, m.Now.Wall)
	g, err := c.Flow.Publish(m.Now.Mono, q, &dated, p.urgency(m, seq), m.Mode == Unconfirmed)
	switch {
	case m.Mode == Unconfirmed:
	case err != nil:
		p.confirms.answer(seq, q, err)
	default:
		g.AddWaiter((*waiter)(p), seq)
	}
}

// storeRecord returns the record for an exchange that stores messages and routes them later. It keeps the BCC header.
func (c *Client) storeRecord(m *Message, kind topology.StoreKind) core.Record {
	r := m.Record
	if m.Fields != nil {
		r = c.Slab.Record(m.Now.Wall, m.Exchange, m.Key, m.Properties, m.Fields, r.Value)
	}
	r.Expires, r.Priority = 0, 0
	if kind == topology.Delays {
		r.Expires = m.Now.Wall + core.Stamp(route.Delay(m.fields().Headers))
	}
	return r
}

// Append stores a batch directly in the publisher's Queue, with one result for all its messages. The caller sets
// a.Records or a.Batch and any producer fields, and passes their size and number. The error is a *wire.Error if the
// write permission is missing, and otherwise comes from the broker API. done is not called after Close.
func (p *Publisher) Append(a core.Append, messages, size int, done func(core.Appended, error)) {
	ch, c := p.channel, p.channel.client
	q, err := p.writableQueue()
	if err != nil {
		p.refused += uint64(messages)
		done(core.Appended{}, err)
		return
	}
	for i := range a.Records {
		if q.Shared != nil {
			a.Records[i] = convert.Keyed(a.Records[i])
		}
		ch.published.sizes.One(len(a.Records[i].Value))
	}
	c.Flow.LimitRate(c.wire.Now().Mono, q, size)
	p.published += uint64(messages)
	ch.counter.Add(topology.Published, messages)
	ch.published.routed += uint64(messages)
	ch.published.confirmable += uint64(messages)
	c.batch.AddAppend(q, a, messages, size, func(result core.Appended, err error) {
		if err == nil {
			p.confirmed += uint64(messages)
			ch.counter.Add(topology.Confirmed, messages)
		} else {
			p.refused += uint64(messages)
		}
		if !p.closed && c.active() {
			done(result, err)
		}
	})
}

// CheckDown returns an error if the publisher's Queue is down. The caller has waited for it since the given time.
func (p *Publisher) CheckDown(since, now core.Time) error {
	b := p.channel.client.broker
	if q := b.view.Current(p.opts.Queue); q != nil {
		return b.flow.CheckDown(q, since, now)
	}
	return nil
}

// writableQueue returns the current version of the publisher's queue, if the client can write to it now.
func (p *Publisher) writableQueue() (*Queue, error) {
	c, q := p.channel.client, p.opts.Queue
	if revision := c.rights.Gate.Revision(); !p.authorized || p.authorizedAt != revision {
		// The caller had a backend's decision when it accepted the messages, even if that has become too old since.
		if err := c.rights.May(acl.Write, auth.Queue, q.Name); err != nil && !acl.IsUndecided(err) {
			return nil, err
		}
		p.authorized, p.authorizedAt = !c.rights.Delegated(), revision
	}
	if current := c.broker.view.Queue(q.VHost, q.Name); current != nil && current.Stream.ID == q.Stream.ID {
		q = current
	}
	return q, c.Flow.CheckAppend(c.wire.Now().Mono, q)
}

// urgency returns how long a message may wait for later ones. Only publisher confirms show whether the client keeps
// sending: without them, it might be waiting for a consumer's reply.
func (p *Publisher) urgency(m *Message, seq uint64) batch.Urgency {
	switch {
	case m.Mode == Unconfirmed:
		return batch.Patient
	case m.Mode != Confirmed || !p.confirms.pipelined(seq):
		return batch.Urgent
	case p.confirms.windowOpen():
		return batch.Lingering
	}
	return batch.Patient
}
