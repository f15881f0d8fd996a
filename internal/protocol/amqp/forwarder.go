package amqp

import (
	"errors"
	"log/slog"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/counters"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/amqp/message"
	"trine/internal/protocol/amqp/route"
	"trine/internal/protocol/amqp/topology"
)

// The broker itself forwards three kinds of messages: dead letters, messages of a delayed exchange, and the recent
// history that an exchange keeps for new bindings. The leader of the source stream forwards them, at least once.

// Router moves messages on one node.
type Router struct {
	Core  front.Core
	View  *topology.View
	Draws Draws
	Clock func() core.Now
	Log   *slog.Logger

	Traffic *counters.Meter // optional
}

// Forward routes what a queue gives up, on the node that leads it. Who rejected a message may
// look for it at once: it goes by what this node knows, as a message that is published does.
// That it goes nowhere is believed only once the catalog was asked.
func (f *Router) Forward(fw core.Forward, done func(error)) {
	if fw.Sure && fw.Why == core.ForwardRejected && f.bury(&fw, false, done) {
		return
	}
	f.Core.Cluster().Sync(func(err error) {
		if err != nil {
			done(err)
			return
		}
		if vhost, exchange, ok := topology.DelayedFrom(fw.Stream); ok {
			f.undelay(vhost, exchange, &fw, done)
		} else if !f.bury(&fw, true, done) { // silently, as the reader of x-dead-letter-exchange expects
			done(nil)
		}
	})
}

// bury sends a dead letter to where this node knows that it goes; false: nowhere, or, where
// the catalog was not asked, perhaps elsewhere too.
func (f *Router) bury(fw *core.Forward, asked bool, done func(error)) bool {
	vhost, name, _ := topology.CutName(fw.Stream.Name, topology.StreamPrefix)
	to, ok := topology.DeadLetterOf(fw.Stream)
	if !ok {
		return false
	}
	x := f.View.Exchange(vhost, to.Exchange)
	if x == nil {
		return false
	}
	m := message.Of(&fw.Record, name)
	d := message.Bury(f.Clock().Wall, fw, &m, name, to.Key)
	queues, stores, missing := f.deadTargets(vhost, x, d)
	if len(queues)+len(stores) == 0 || missing && !asked {
		return false
	}
	r := core.Record{Stamp: -1, Key: fw.Record.Key, Value: m.Body, Priority: fw.Record.Priority,
		Headers: message.Headers(message.Forwarded, []byte(to.Exchange), d.Key, d.Props)}
	p := &posting{now: f.Clock().Wall, done: done}
	for _, q := range queues {
		p.add(q, r)
	}
	for _, q := range stores {
		if r.Expires = 0; q.Store == topology.Delays {
			r.Expires = f.Clock().Wall + core.Stamp(route.Delay(d.Fields.Headers))
		}
		p.add(q, r)
	}
	p.post(f)
	return true
}

// Refused takes what a queue refused at its limit: some queues have it a dead letter.
func (f *Router) Refused(q *topology.Queue, r core.Record, err error) {
	if to, ok := topology.DeadLetterOf(q.Stream); ok && to.Refused && atLimit(err) {
		f.Forward(core.Forward{Stream: q.Stream, Why: core.ForwardOverLength, Record: r}, func(error) {})
	}
}

// posting waits until all queues have a dead letter.
type posting struct {
	now  core.Stamp
	to   *counters.Meter
	as   []core.Append
	mu   sync.Mutex // guards all below: answers may come from several loops
	left int
	err  error

	drops bool // what a queue refuses for its length is dropped
	done  func(error)
}

func (p *posting) add(q *topology.Queue, r core.Record) {
	if q.Stream.Role != core.RoleOwn {
		p.err = &core.Error{Op: "forward to queue", Name: q.Name, Kind: core.NotWritable}
	}
	if q.Shared != nil {
		r = convert.Keyed(r)
	}
	p.as = append(p.as, core.Append{Stream: q.Stream.ID, Ack: core.AckCommit,
		Records: []core.Record{q.Dated(r, p.now)}, To: p, Token: uint64(len(p.as))})
}

// post appends all that was added: at least one.
func (p *posting) post(f *Router) {
	// A link can keep a target read-only indefinitely, and each retry would duplicate the message in the others.
	if p.err != nil {
		p.done(p.err)
		return
	}
	p.left, p.to = len(p.as), f.Traffic
	f.Core.Log().Append(p.as)
}

// atLimit says that a queue refuses what is above its limit.
func atLimit(err error) bool {
	var e *core.Error
	return errors.As(err, &e) && e.Kind == core.Full && e.Detail == core.LimitReached
}

func (p *posting) Appended(token uint64, _ core.Appended, err error) {
	if a := &p.as[token]; err == nil {
		p.to.InUnsized(a.Stream, 1, len(a.Records[0].Value))
	}
	p.mu.Lock()
	if err != nil && core.KindOf(err) != core.NotExist && !(p.drops && atLimit(err)) {
		p.err = err
	}
	p.left--
	last, err := p.left == 0, p.err
	p.mu.Unlock()
	if last {
		p.done(err)
	}
}

// deadTargets gives where a dead letter goes, without the queues that it would come
// round to for ever: a queue that it died in before, with no rejection since.
func (f *Router) deadTargets(vhost string, x *topology.Exchange, d *message.Buried) (
	queues, stores []*topology.Queue, missing bool,
) {
	var s topology.Resolver
	m := &route.Message{Key: d.Key, More: d.More, Fields: &d.Fields, Draw: f.Draws.Next()}
	to := f.View.Resolve(vhost, x, m, &s)
	for _, q := range to.Queues {
		if !d.Cycles(q.Name) {
			queues = append(queues, q)
		}
	}
	return queues, to.Stores, to.Missing
}
