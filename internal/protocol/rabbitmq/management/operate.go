package management

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"time"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/monitor"
)

// What the console asks of AMQP's queues: survey.Queues. All of it is done as the user's own clients
// would, with the same checks.

// ClusterName gives the name that operators gave the cluster.
func (s *server) ClusterName() string { return s.f.ClusterName() }

// Redelivered gives how many messages of a queue are delivered again, a second.
func (s *server) Redelivered(ctx context.Context, vhost, queue string) (rate float64) {
	parts, _ := s.parts(ctx, false, "queues")
	for _, p := range parts {
		if st, ok := p.Queues[vhost+"\x00"+queue]; ok {
			rate += st.Rates[topology.Again]
		}
	}
	return rate
}

func (s *server) open(by monitor.User, vhost string) *amqp091.LocalConn {
	return amqp091.OpenLocal(s.f, by.Principal, vhost, by.From)
}

// Publish puts a message into a queue.
func (s *server) Publish(ctx context.Context, by monitor.User, vhost, queue string, m *monitor.Publishing) error {
	if len(queue) > wire.ShortMax {
		return &core.Error{Op: "publish", Name: queue, Kind: core.NotExist}
	}
	d := s.open(by, vhost)
	defer d.Close()
	o := object{"delivery_mode": json.Number("2")}
	maps.Copy(o, m.Properties)
	if headers := maps.Clone(m.Headers); len(headers) > 0 || m.Key != nil {
		if m.Key != nil {
			headers = object{}
			maps.Copy(headers, m.Headers)
			headers[interop.KeyHeader] = string(m.Key)
		}
		o["headers"] = headers
	}
	props, err := fieldsOf(o)
	var t *trouble
	if errors.As(err, &t) {
		return &core.Error{Op: "publish", Name: queue, Kind: core.Invalid, Detail: t.Reason()}
	}
	routed, err := d.Publish(ctx, "", queue, props, m.Body)
	if err == nil && !routed {
		err = &core.Error{Op: "publish", Name: queue, Kind: core.NotExist}
	}
	return said(err)
}

// Purge drops what waits in a queue, and counts it.
func (s *server) Purge(ctx context.Context, by monitor.User, vhost, queue string) (int64, error) {
	d := s.open(by, vhost)
	defer d.Close()
	m, err := d.Call(ctx, &wire.QueuePurge{Queue: queue})
	if err != nil {
		return 0, said(err)
	}
	return int64(m.(*wire.QueuePurgeOk).Messages), nil
}

// Requeue implements monitor.Queues.
func (s *server) Requeue(ctx context.Context, by monitor.User, vhost, queue string) (int64, error) {
	d := s.open(by, vhost)
	defer d.Close()
	if _, err := d.Call(ctx, &wire.QueueDeclare{Queue: queue, Passive: true}); err != nil { // Run needs an open channel
		return 0, said(err)
	}
	var requeued int64
	err := d.Run(ctx, func(ch *model.Channel, done func(error)) {
		ch.RequeueSetAside(queue, func(n int64, err error) {
			requeued = n
			done(err)
		})
	})
	if err != nil {
		return 0, said(err)
	}
	return requeued, nil
}

// Move publishes what waits in a queue to another one, and counts what it moved until then.
func (s *server) Move(ctx context.Context, by monitor.User, vhost, from, to string, until time.Time) (moved, left int64, err error) {
	d := s.open(by, vhost)
	defer d.Close()
	count := func() (int64, error) {
		m, err := d.Call(ctx, &wire.QueueDeclare{Queue: from, Passive: true})
		if err != nil {
			return 0, said(err)
		}
		return int64(m.(*wire.QueueDeclareOk).Messages), nil
	}
	there, err := count()
	if err == nil {
		_, err = d.Call(ctx, &wire.QueueDeclare{Queue: to, Passive: true})
	}
	if err != nil {
		return 0, 0, said(err)
	}
	n, err := d.Move(ctx, from, to, int(there), until)
	if err != nil {
		return int64(n), there - int64(n), said(err)
	}
	left, err = count()
	return int64(n), left, err
}

// said turns the broker's reply into an error of the kinds that all calls of the console have.
func said(err error) error {
	var e *wire.Error
	if !errors.As(err, &e) {
		return err
	}
	if d := auth.DenialIn(e); d != nil {
		return d
	}
	kind := core.Invalid
	switch e.Code {
	case wire.NotFound:
		kind = core.NotExist
	case wire.AccessRefused, wire.NotAllowed:
		kind = core.Denied
	case wire.ResourceLocked, wire.PreconditionFailed:
		kind = core.Conflict
	case wire.InternalError:
		kind = core.Unavailable
	}
	return &core.Error{Op: "access queue", Kind: kind, Detail: e.Text}
}
