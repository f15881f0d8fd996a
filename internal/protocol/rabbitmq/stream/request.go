package stream

import (
	"errors"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stream/wire"
	"trine/internal/protocol/rabbitmq/topology"
	amqpwire "trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// handler serves a command of an open connection. It must finish the request exactly once.
type handler struct {
	run   func(*request)
	query bool // the command changes nothing, so later commands need not wait for it
	late  bool // it is served even if its client has abandoned it, because messages may follow; see socket.Abandoned
}

var handlers = map[wire.Key]handler{
	wire.SaslHandshake:           {run: (*request).listMechanisms, late: true},
	wire.SaslAuthenticate:        {run: (*request).reauthenticate, late: true},
	wire.ExchangeCommandVersions: {run: (*request).exchangeVersions},
	wire.DeclarePublisher:        {run: (*request).declarePublisher, late: true},
	wire.DeletePublisher:         {run: (*request).deletePublisher, late: true},
	wire.Subscribe:               {run: (*request).subscribe},
	wire.Unsubscribe:             {run: (*request).unsubscribe},
	wire.StoreOffset:             {run: (*request).storeOffset},
	wire.Create:                  {run: (*request).createStream, late: true},
	wire.Delete:                  {run: (*request).deleteStream},
	wire.CreateSuperStream:       {run: (*request).createSuperStream, late: true},
	wire.DeleteSuperStream:       {run: (*request).deleteSuperStream},

	wire.ConsumerUpdate | wire.Response: {run: (*request).consumerUpdated},

	wire.QueryPublisherSequence: {run: (*request).querySequence, query: true},
	wire.QueryOffset:            {run: (*request).queryOffset, query: true},
	wire.Metadata:               {run: (*request).metadata, query: true},
	wire.Route:                  {run: (*request).route, query: true},
	wire.Partitions:             {run: (*request).partitions, query: true},
	wire.StreamStats:            {run: (*request).streamStats, query: true},
	wire.ResolveOffsetSpec:      {run: (*request).resolveOffset, query: true},
}

// emptyResultBytes is the size of the result fields in a response, which clients read even after an error.
var emptyResultBytes = map[wire.Key]int{wire.Open: 4, wire.QueryPublisherSequence: 8, wire.QueryOffset: 8,
	wire.Route: 4, wire.Partitions: 4, wire.StreamStats: 4, wire.ResolveOffsetSpec: 10}

// request is a command in progress. Its Data is valid only until its handler returns.
type request struct {
	wire.Command
	conn    *conn
	pending *int // the connection's counter that includes it
	size    int  // of its lists, which counts toward the memory budget
}

// stringOverhead is the size of a string without its bytes.
const stringOverhead = 16

func (c *conn) newRequest(m *wire.Command, query bool) *request {
	r := &request{Command: *m, conn: c, pending: &c.blocking}
	if query {
		r.pending = &c.queries
	}
	for _, name := range m.Streams {
		r.size += stringOverhead + len(name)
	}
	for _, p := range m.Properties {
		r.size += 2*stringOverhead + len(p.Key) + len(p.Value)
	}
	*r.pending++
	c.w.Owe(r.size)
	return r
}

// finish ends the request without a response.
func (r *request) finish() {
	*r.pending--
	r.conn.w.Owe(-r.size)
	r.conn.resume()
}

// response ends the request, and starts its response. Pass the result to conn.send.
func (r *request) response(code wire.Code) wire.Writer {
	r.finish()
	return r.conn.begin(r.Key | wire.Response).Uint32(r.Correlation).Code(r.conn.server.count(code, 1))
}

// reply ends the request with a response that has no result.
func (r *request) reply(err error) {
	if err == nil {
		r.conn.send(r.response(wire.OK))
		return
	}
	code := codeOf(err)
	if code != wire.StreamDoesNotExist && code != wire.StreamExists && code != wire.NoOffset { // clients probe for these
		r.conn.RecordRefusal(r.Key.String(), err)
	}
	if r.Key == wire.StoreOffset {
		r.finish()
		return
	}
	r.refuse(code)
}

// refuse ends the request with an error code.
func (r *request) refuse(code wire.Code) {
	r.conn.send(r.response(code).Raw(make([]byte, emptyResultBytes[r.Key])))
}

// codeOf returns the response code for an error of this package, of the model or of the broker API.
func codeOf(err error) wire.Code {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e.Code
	}
	if e, ok := errors.AsType[*amqpwire.Error](err); ok {
		switch {
		case errors.Is(err, model.ErrQueueUnavailable):
			return wire.StreamNotAvailable
		case e.Code == amqpwire.NotFound:
			return wire.StreamDoesNotExist
		case e.Code == amqpwire.AccessRefused:
			return wire.AccessRefused
		case e.Code == amqpwire.InternalError:
			return wire.InternalError
		}
		return wire.PreconditionFailed
	}
	switch core.KindOf(err) {
	case core.NotExist:
		return wire.StreamDoesNotExist
	case core.Invalid, core.NotWritable:
		return wire.PreconditionFailed
	}
	return wire.StreamNotAvailable
}

// stream returns a stream from this node's metadata, or nil. Queues of other types do not count.
func (c *conn) stream(name string) *model.Queue {
	if q := c.server.broker.View().Queue(c.VHost(), name); q != nil && q.Kind == topology.Stream {
		return q
	}
	return nil
}

// withStream passes the request's stream to next, if it exists and the user has the given permission. Otherwise it
// ends the request.
func (r *request) withStream(access acl.Access, next func(*model.Queue)) {
	c := r.conn
	if err := c.Rights().May(access, auth.Queue, r.Name); err != nil {
		c.channel.RetryOrFail(err, func() { r.withStream(access, next) }, r.reply)
		return
	}
	if q := c.stream(r.Name); q != nil {
		next(q)
		return
	}
	c.channel.Sync(func(err error) {
		switch q := c.stream(r.Name); {
		case q != nil:
			next(q)
		case err != nil:
			r.reply(wire.Errorf(wire.StreamNotAvailable, "look up stream %q: %v", r.Name, err))
		default:
			r.reply(wire.Errorf(wire.StreamDoesNotExist, "no stream %q in vhost %q", r.Name, c.VHost()))
		}
	})
}

// await returns the function with which a callback of the broker API continues the request. If the callback has
// received an error, that ends the request instead.
func (r *request) await() func(err error, next func()) {
	resume := r.conn.channel.Await()
	return func(err error, next func()) {
		resume(func() {
			if err != nil {
				r.reply(err)
			} else {
				next()
			}
		})
	}
}

// checkReference validates the name of a publisher, of a stored offset or of a consumer group.
func checkReference(reference string) error {
	if len(reference) > core.TrackedNameMax {
		return wire.Errorf(wire.PreconditionFailed, "reference has %d bytes, the limit is %d", len(reference), core.TrackedNameMax)
	}
	return nil
}
