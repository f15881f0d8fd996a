package management

import (
	"context"
	"errors"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
)

// ClusterName gives the name that operators gave the cluster.
func (s *Server) ClusterName() string { return s.f.ClusterName() }

// Redelivered gives how many messages of a queue are delivered again, a second.
func (s *Server) Redelivered(ctx context.Context, vhost, queue string) (rate float64) {
	parts, _ := s.parts(ctx, false, "queues")
	for _, p := range parts {
		if st, ok := p.Queues[vhost+"\x00"+queue]; ok {
			rate += st.Rates[topology.Again]
		}
	}
	return rate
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

// VHosts returns the names of all virtual hosts. It implements monitor.Queues.
func (s *Server) VHosts() []string {
	var names []string
	for _, h := range s.f.View().Hosts() {
		names = append(names, h.Name)
	}
	return names
}

func (s *Server) session(by monitor.User) *operations.Session {
	return &operations.Session{Service: s.ops, Caller: by.Principal, Client: by.From}
}

// PlanPurge implements monitor.Queues.
func (s *Server) PlanPurge(ctx context.Context, by monitor.User, vhost, queue string) (*operation.Op[monitor.Purged], error) {
	op, err := operations.PurgeQueue(ctx, s.session(by), operations.Queue{VHost: vhost, Name: queue})
	return apijson.PlainOp("purge queue", op, err)
}

// PlanRequeue implements monitor.Queues.
func (s *Server) PlanRequeue(ctx context.Context, by monitor.User, vhost, queue string) (*operation.Op[monitor.Requeued], error) {
	op, err := operations.Requeue(ctx, s.session(by), operations.Queue{VHost: vhost, Name: queue})
	return apijson.PlainOp("requeue messages", op, err)
}

// PlanMove implements monitor.Queues.
func (s *Server) PlanMove(ctx context.Context, by monitor.User, vhost, from, to string, limit monitor.MoveLimit) (*operation.Op[monitor.MovedMessages], error) {
	op, err := operations.MoveMessages(ctx, s.session(by), operations.Queue{VHost: vhost, Name: from}, to, limit)
	return apijson.PlainOp("move messages", op, err)
}

// DeletedWith implements monitor.Queues.
func (s *Server) DeletedWith(ctx context.Context, clients []*monitor.Client) []operation.Change {
	return operations.DeletedWith(ctx, s.session(monitor.User{}), clients)
}
