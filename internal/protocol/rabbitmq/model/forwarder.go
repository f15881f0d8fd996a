package model

import (
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/counters"
	"trine/internal/service/forward"
)

// forwarder routes the messages that the broker itself publishes: dead letters, messages of a delayed exchange, and
// the recent history that an exchange keeps for new bindings.
type forwarder struct {
	core    front.Core
	view    *topology.View
	random  randomSource
	clock   func() core.Now
	log     *slog.Logger
	traffic *counters.Meter // optional
	sender  *forward.Forwarder
}

var (
	errNoRoute = core.Fail("dead-letter", core.NotExist, "the exchange does not exist, routes the message to no queue, or forms a cycle")
	errNoStore = core.Fail("route", core.Unavailable, "the storage of a delayed-message exchange was not found")
)

// forward routes a message that leaves a queue. A client that has rejected a message may look for it immediately, so
// that case first uses the current metadata. A message is unroutable only after the metadata was synchronized.
func (f *forwarder) forward(fw core.Forward, done func(error)) {
	if fw.Sure && fw.Why == core.ForwardRejected {
		if targets, complete := f.routeDeadLetter(&fw, stableDraw(&fw)); complete && len(targets) > 0 {
			f.sender.Send(&fw, targets, done)
			return
		}
	}
	f.core.Cluster().SyncFor(fw.Stream.ID, func(err error) {
		if err != nil { // nothing was sent, so even at-most-once dead lettering can retry
			done(&core.Error{Op: "forward", Name: fw.Stream.Name, Kind: core.Unavailable, Err: err})
		} else if vhost, exchange, ok := topology.DelayedFrom(fw.Stream); ok {
			f.routeDelayed(vhost, exchange, &fw, done)
		} else if fw.Stream.IsReplaced() && fw.Why == core.ForwardOverLength {
			f.passToSuccessor(&fw, done)
		} else {
			f.deadLetter(&fw, done)
		}
	})
}

// stableDraw returns the random number for the exchanges that route by chance. It is the same for each attempt, or
// each retry would reach another queue.
func stableDraw(fw *core.Forward) uint64 {
	return route.Mix(route.Mix(uint64(fw.Record.Stamp)) + uint64(fw.Offset))
}

// deadLetter sends a message to its dead letter exchange. Without a route, the at-least-once strategy keeps it.
func (f *forwarder) deadLetter(fw *core.Forward, done func(error)) {
	targets, complete := f.routeDeadLetter(fw, stableDraw(fw))
	if fw.Stream.Queue.ForwardRetry && (!complete || len(targets) == 0) {
		if to, configured := f.view.DeadLetter(fw.Stream); configured {
			done(f.sender.Unroutable(fw, "exchange "+strconv.Quote(to.Exchange), errNoRoute))
			return
		}
	}
	if fw.Why == core.ForwardDeliveryLimit && fw.Stream.Queue.SetAside && len(targets) == 0 && fw.Progress == "" {
		done(errNoRoute) // the queue sets the message aside
		return
	}
	f.sender.Send(fw, targets, done)
}

// routeDeadLetter returns the targets of a dead letter, and whether this node knows all of them.
func (f *forwarder) routeDeadLetter(fw *core.Forward, draw uint64) (targets []forward.Target, complete bool) {
	vhost, name, _ := topology.CutName(core.OriginalName(fw.Stream.Name), topology.StreamPrefix)
	target, ok := f.view.DeadLetter(fw.Stream)
	if !ok {
		return nil, true
	}
	x := f.view.Exchange(vhost, target.Exchange)
	if x == nil {
		return nil, true
	}
	now, m := f.clock().Wall, message.Of(&fw.Record, name)
	d := message.Bury(now, fw, &m, name, target.Key)
	to := f.view.Resolve(vhost, x, &route.Message{Key: d.Key, More: d.More, Fields: &d.Fields, Draw: draw})
	r := d.Record(&fw.Record, target.Exchange)
	for _, q := range to.Queues {
		if !d.Cycles(q.Name) {
			targets = append(targets, f.deadLetterTarget(q, r, now))
		}
	}
	for _, q := range to.Stores {
		if r.Expires = 0; q.Store == topology.Delays {
			r.Expires = now + core.Stamp(route.Delay(d.Fields.Headers))
		}
		targets = append(targets, targetOf(q, r, now))
	}
	return targets, !to.Missing
}

// deadLetterTarget is like targetOf, but lets a full queue with reject-publish-dlx pass the dead letter on.
func (f *forwarder) deadLetterTarget(q *Queue, r core.Record, now core.Stamp) forward.Target {
	t := targetOf(q, r, now)
	if !q.Refuses() {
		return t
	}
	if next, ok := f.view.DeadLetter(q.Stream); ok && next.Refused {
		t.Rejected = func(err error) { f.deadLetterOverflow(q, r, err) }
	}
	return t
}

// deadLetterOverflow dead-letters a message that a queue with reject-publish-dlx has refused. The message was not
// confirmed and has no queue to wait in, so there is only one attempt.
func (f *forwarder) deadLetterOverflow(q *Queue, r core.Record, err error) {
	if target, ok := f.view.DeadLetter(q.Stream); !ok || !target.Refused || !atLengthLimit(err) {
		return
	}
	f.core.Cluster().SyncFor(q.Stream.ID, func(error) { // outdated bindings are better than none
		fw := &core.Forward{Stream: q.Stream, Why: core.ForwardOverLength, Record: r}
		targets, _ := f.routeDeadLetter(fw, f.random.next())
		f.publishOnce(targets, func(error) {})
	})
}

// routeDelayed routes a message whose delay is over, starting at the exchange that has delayed it. Like any published
// message, it is dropped if it matches no binding.
func (f *forwarder) routeDelayed(vhost, exchange string, fw *core.Forward, done func(error)) {
	x := f.view.Exchange(vhost, exchange)
	if x == nil { // its messages are deleted with it
		done(nil)
		return
	}
	m, err := message.ReadRetained(&fw.Record, exchange)
	if err != nil {
		f.log.Error("dropped delayed message with invalid properties", "front", "amqp", "vhost", vhost,
			"exchange", exchange, "err", err)
		done(nil)
		return
	}
	m.EndDelay()
	to := f.view.Resolve(vhost, x, &route.Message{Key: m.Key, More: m.More, Fields: &m.Fields, Draw: stableDraw(fw)})
	if to.Missing {
		done(f.sender.Unroutable(fw, "exchange "+strconv.Quote(exchange), errNoStore))
		return
	}
	now, slab := f.clock().Wall, &message.Slab{}
	targets := make([]forward.Target, 0, len(to.Queues)+len(to.Stores))
	r := m.Record(slab, now)
	for _, q := range to.Queues {
		targets = append(targets, targetOf(q, r, now))
	}
	for _, q := range to.Stores {
		targets = append(targets, targetOf(q, m.RetainedRecord(slab), now))
	}
	f.sender.Send(fw, targets, done)
}

// targetOf returns a record in the form in which a queue stores it.
func targetOf(q *Queue, r core.Record, now core.Stamp) forward.Target {
	if q.Shared != nil {
		r = convert.Keyed(r)
	}
	return forward.Target{Stream: q.Stream, Record: q.Dated(r, now), Transient: q.Transient()}
}

// countStored adds the only record of an append to the traffic counters.
func (f *forwarder) countStored(s core.StreamID, rs []core.Record) {
	f.traffic.InUnsized(s, 1, len(rs[0].Value))
}

// publishOnce appends messages that are not retried, and calls done when all queues have answered. A queue that is
// deleted or at its length limit is not an error.
func (f *forwarder) publishOnce(targets []forward.Target, done func(error)) {
	if len(targets) == 0 {
		done(nil)
		return
	}
	o := &fanout{forwarder: f, targets: targets, done: done, left: len(targets)}
	for i, t := range targets {
		o.appends = append(o.appends, core.Append{Stream: t.Stream.ID, Ack: core.AckCommit, Records: []core.Record{t.Record},
			Origin: t.Origin(), To: o, Token: uint64(i)})
	}
	f.core.Log().Append(o.appends)
}

// fanout is a publishOnce in progress.
type fanout struct {
	forwarder *forwarder
	done      func(error)
	targets   []forward.Target
	appends   []core.Append

	mu   sync.Mutex // results may come from several event loops
	left int
	err  error
}

// Appended implements core.Appender.
func (o *fanout) Appended(token uint64, _ core.Appended, err error) {
	if a := &o.appends[token]; err == nil {
		o.forwarder.countStored(a.Stream, a.Records)
	} else if rejected := o.targets[token].Rejected; rejected != nil {
		rejected(err)
	}
	o.mu.Lock()
	if err != nil && core.KindOf(err) != core.NotExist && !atLengthLimit(err) {
		o.err = err
	}
	o.left--
	last, err := o.left == 0, o.err
	o.mu.Unlock()
	if last {
		o.done(err)
	}
}

// randomSource provides random numbers to the exchanges that route by chance. It is safe for concurrent use.
type randomSource struct{ state atomic.Uint64 }

func (s *randomSource) seed(r io.Reader) {
	var b [8]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		panic(fmt.Sprintf("failed to generate a random seed: %v", err)) // crypto/rand does not fail
	}
	s.state.Store(binary.BigEndian.Uint64(b[:]))
}

func (s *randomSource) next() uint64 { return route.Mix(s.state.Add(0x9e3779b97f4a7c15)) }
