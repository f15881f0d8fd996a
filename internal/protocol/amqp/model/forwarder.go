package model

import (
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/counters"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/amqp/message"
	"trine/internal/protocol/amqp/route"
	"trine/internal/protocol/amqp/topology"
	"trine/internal/protocol/amqp/wire"
)

// forwarder routes the messages that the broker itself publishes: dead letters, messages of a delayed exchange, and
// the recent history that an exchange keeps for new bindings. The leader of the source forwards them, at least once.
type forwarder struct {
	core    front.Core
	view    *topology.View
	random  randomSource
	clock   func() core.Now
	log     *slog.Logger
	traffic *counters.Meter // optional
}

// forward routes a message that leaves a queue. A client that has rejected a message may look for it immediately, so
// that case first uses the current metadata. A message is unroutable only after the metadata was synchronized.
func (f *forwarder) forward(fw core.Forward, done func(error)) {
	if fw.Sure && fw.Why == core.ForwardRejected && f.deadLetter(&fw, false, done) {
		return
	}
	f.core.Cluster().Sync(func(err error) {
		if err != nil {
			done(err)
			return
		}
		if vhost, exchange, ok := topology.DelayedFrom(fw.Stream); ok {
			f.routeDelayed(vhost, exchange, &fw, done)
		} else if !f.deadLetter(&fw, true, done) { // RabbitMQ drops it silently too
			done(nil)
		}
	})
}

// deadLetter sends a message to its dead letter exchange. It returns false without calling done if the message is
// unroutable, or if the metadata was not synchronized and a target may be missing.
func (f *forwarder) deadLetter(fw *core.Forward, synced bool, done func(error)) bool {
	vhost, name, _ := topology.CutName(fw.Stream.Name, topology.StreamPrefix)
	target, ok := topology.DeadLetterOf(fw.Stream)
	if !ok {
		return false
	}
	x := f.view.Exchange(vhost, target.Exchange)
	if x == nil {
		return false
	}
	now, m := f.clock().Wall, message.Of(&fw.Record, name)
	d := message.Bury(now, fw, &m, name, target.Key)
	to := f.resolve(vhost, x, d.Key, d.More, &d.Fields)
	r := d.Record(&fw.Record, target.Exchange)
	out := &fanout{now: now, done: done}
	for _, q := range to.Queues {
		if !d.Cycles(q.Name) {
			out.add(q, r)
		}
	}
	for _, q := range to.Stores {
		if r.Expires = 0; q.Store == topology.Delays {
			r.Expires = now + core.Stamp(route.Delay(d.Fields.Headers))
		}
		out.add(q, r)
	}
	if len(out.appends) == 0 || to.Missing && !synced {
		return false
	}
	out.submit(f)
	return true
}

// deadLetterOverflow dead-letters a message that a queue with reject-publish-dlx has refused.
func (f *forwarder) deadLetterOverflow(q *Queue, r core.Record, err error) {
	if target, ok := topology.DeadLetterOf(q.Stream); ok && target.Refused && atLengthLimit(err) {
		f.forward(core.Forward{Stream: q.Stream, Why: core.ForwardOverLength, Record: r}, func(error) {})
	}
}

// routeDelayed routes a message whose delay is over, starting at the exchange that has delayed it.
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
	to := f.resolve(vhost, x, m.Key, m.More, &m.Fields)
	now, slab := f.clock().Wall, &message.Slab{}
	out := &fanout{now: now, dropOverflow: true, done: done}
	r := m.Record(slab, now)
	for _, q := range to.Queues {
		out.add(q, r)
	}
	for _, q := range to.Stores {
		out.add(q, m.RetainedRecord(slab))
	}
	out.submit(f)
}

func (f *forwarder) resolve(vhost string, x *Exchange, key []byte, extraKeys [][]byte, fields *wire.Fields) topology.Resolved {
	m := &route.Message{Key: key, More: extraKeys, Fields: fields, Draw: f.random.next()}
	return f.view.Resolve(vhost, x, m, &topology.Resolver{})
}

// fanout appends records to several queues, and calls done when all of them have answered.
type fanout struct {
	now          core.Stamp
	dropOverflow bool // a refusal at the length limit is not an error
	done         func(error)
	appends      []core.Append
	traffic      *counters.Meter

	mu   sync.Mutex // results may come from several event loops
	left int
	err  error
}

func (o *fanout) add(q *Queue, r core.Record) {
	if q.Stream.Role != core.RoleOwn {
		o.err = &core.Error{Op: "forward to queue", Name: q.Name, Kind: core.NotWritable}
	}
	if q.Shared != nil {
		r = convert.Keyed(r)
	}
	o.appends = append(o.appends, core.Append{Stream: q.Stream.ID, Ack: core.AckCommit,
		Records: []core.Record{q.Dated(r, o.now)}, To: o, Token: uint64(len(o.appends))})
}

func (o *fanout) submit(f *forwarder) {
	// A link can keep a target read-only indefinitely, and each retry would duplicate the message in the others.
	if o.err != nil || len(o.appends) == 0 {
		o.done(o.err)
		return
	}
	o.left, o.traffic = len(o.appends), f.traffic
	f.core.Log().Append(o.appends)
}

// Appended implements core.Appender.
func (o *fanout) Appended(token uint64, _ core.Appended, err error) {
	if a := &o.appends[token]; err == nil {
		o.traffic.InUnsized(a.Stream, 1, len(a.Records[0].Value))
	}
	o.mu.Lock()
	if err != nil && core.KindOf(err) != core.NotExist && !(o.dropOverflow && atLengthLimit(err)) {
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
