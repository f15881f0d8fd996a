package operations

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/operation"
)

// Queue is a request to declare a queue.
type Queue struct {
	VHost, Name         string
	Durable, AutoDelete bool
	Arguments           wire.Table
}

// Subject implements Entry.
func (q Queue) Subject() operation.Change {
	return operation.Change{Kind: "queue", VHost: q.VHost, Name: q.Name}
}

// DecodeQueue reads the properties of a queue.
func DecodeQueue(vhost, name string, o object) (Queue, error) {
	arguments, err := apijson.Table(o["arguments"])
	if err == nil && len(name) > wire.ShortMax {
		err = apijson.Bad("queue name is too long")
	}
	return Queue{vhost, declare.Name(name), apijson.Flag(o, "durable"), apijson.Flag(o, "auto_delete"), arguments}, err
}

// Declaration returns the method that declares q if the default type is defaultType, and the type of the queue. The error
// says why no such queue can be created.
func (q Queue) Declaration(defaultType string) (m *wire.QueueDeclare, kind string, err error) {
	m = &wire.QueueDeclare{Queue: q.Name, Durable: q.Durable, AutoDelete: q.AutoDelete, Arguments: q.Arguments}
	m.Arguments = declare.WithKind(m, defaultType)
	subject := declare.Subject{Kind: "queue", Name: q.Name, VHost: q.VHost}
	if kind, err = declare.KindOf(m.Arguments, subject); err == nil {
		err = declare.Queue(m, kind, subject)
	}
	return m, kind, err
}

// DeclareQueues creates queues. An existing one must be equivalent, except in an import.
func DeclareQueues(ctx context.Context, s *Session, mode Mode, queues ...Queue) (*Op, error) {
	if err := s.checkQueueLimits(queues); err != nil {
		return nil, err
	}
	return send(ctx, s, queues, func(q Queue, rights *acl.Rights) (method, error) { return s.checkQueue(mode, q, rights) })
}

// queueRoom returns a virtual host's limit of queues, which is negative if it has none, and the number that it will have.
func (s *Session) queueRoom(vhost string) (limit, count int) {
	limit, changed := s.planned.queueLimits[vhost]
	if !changed {
		limit = s.Front.View().Limit(vhost, topology.QueuesMax)
	}
	return limit, s.Front.View().QueueCount(vhost) + s.planned.queueCounts[vhost]
}

// checkQueueLimits returns RabbitMQ's error for definitions with more queues than a virtual host may have.
func (s *Session) checkQueueLimits(queues []Queue) error {
	added, seen := map[string]int{}, map[resource]bool{}
	for _, q := range queues {
		if s.Origin != Request && s.queue(q.VHost, q.Name) == nil && !seen[resource{q.VHost, q.Name}] {
			seen[resource{q.VHost, q.Name}] = true
			added[q.VHost]++
		}
	}
	for _, vhost := range slices.Sorted(maps.Keys(added)) {
		if limit, count := s.queueRoom(vhost); limit >= 0 && count+added[vhost] > limit {
			return apijson.Bad(fmt.Sprintf("Adding %d queue(s) to virtual host %q would exceed the limit of %d "+
				"queue(s).\n\nThis virtual host currently has %d queue(s) defined.\n\nImport aborted!", added[vhost], vhost, limit, count))
		}
	}
	return nil
}

func (s *Session) checkQueue(mode Mode, q Queue, rights *acl.Rights) (method, error) {
	existing := s.queue(q.VHost, q.Name)
	vhost, _ := s.vhost(q.VHost)
	m, kind, err := q.Declaration(s.QueueType(vhost))
	differenceFrom := func(old *topology.Queue) string {
		return difference(declare.SameQueue(old, m, kind), old.Arguments.Without("x-queue-type"), q.Arguments.Without("x-queue-type"))
	}
	if stored := s.Front.View().Queue(q.VHost, q.Name); stored != nil && s.Origin.skipsExisting() {
		if kind == "" { // the entry names an unknown type
			return method{ignored: difference(err, nil, nil)}, nil
		}
		return method{ignored: differenceFrom(stored)}, nil
	}
	if err != nil && !declare.Repeats(existing, m, kind) {
		return method{}, err
	}
	if err := cmp.Or(declare.Reserved("queue", q.Name), rights.May(acl.Configure, auth.Queue, q.Name)); err != nil {
		return method{}, err
	}
	if existing != nil && s.Origin.skipsExisting() { // an earlier entry creates it
		return method{}, declare.SameQueue(existing, m, kind)
	}
	c, err := mode.begin(q, existing != nil)
	m.Arguments = q.Arguments // the broker adds the type if that is configured
	switch {
	case err != nil:
		return method{}, err
	case existing == nil:
	case existing.Exclusive:
		return method{}, declare.Locked(q.Name, q.VHost)
	case existing.Shared != nil && kind == topology.Stream: // the topic's owner decides its retention
		return changing(m), nil
	case s.Origin == Apply:
		return method{}, checkUnchanged(differenceFrom(existing))
	default:
		return changing(m), declare.SameQueue(existing, m, kind)
	}
	if err := rights.MayForward(s.Front.View(), auth.Queue, q.Name, q.Arguments, "x-dead-letter-exchange"); err != nil {
		return method{}, err
	}
	if limit, count := s.queueRoom(q.VHost); limit >= 0 && count >= limit {
		return method{}, model.QueueLimitError(q.Name, q.VHost, limit)
	}
	label := topology.Label{Durable: q.Durable, AutoDelete: q.AutoDelete, Arguments: q.Arguments, Kind: kind}
	put(&s.planned.queues, resource{q.VHost, q.Name}, &topology.Queue{Label: label, VHost: q.VHost, Name: q.Name})
	put(&s.planned.queueCounts, q.VHost, s.planned.queueCounts[q.VHost]+1)
	if !s.SkipCounts {
		c.Set("type", "", kind)
		c.Set("durable", "", strconv.FormatBool(q.Durable))
		c.Set("auto_delete", "", audit.Flag(q.AutoDelete))
		setAll(&c, "", nil, q.Arguments.Without("x-queue-type").Any())
		replication, _ := s.policies().ForQueue(q.VHost, q.Name, label).Copies(label)
		c.Survives = s.survives(replication)
	}
	return changing(m, c), nil
}

// DeclareQueueOn is like DeclareQueues, and makes a node the leader if the queue is new. The names of other clusters' nodes,
// which scripts for RabbitMQ send, have no effect.
func DeclareQueueOn(ctx context.Context, s *Session, mode Mode, q Queue, node string) (*Op, error) {
	op, err := DeclareQueues(ctx, s, mode, q)
	n := s.NodeNamed(node)
	if err != nil || !op.Result || n == nil {
		return op, err
	}
	op.Add(func(ctx context.Context) error {
		created := s.Front.View().Queue(q.VHost, q.Name)
		if created == nil || created.Stream.Leader == n.Node {
			return nil
		}
		stream := created.Stream
		to := leaderFirst(n.Node, stream)
		// Listing the followers too would fix their nodes, and exclude the queue from automatic repair. Without the
		// policy, a shorter list would lower the replication factor.
		return s.Update(ctx, func(tx *front.Tx) error {
			if current := tx.Stream(stream.Name); current != nil && current.ID == stream.ID {
				tx.Alter(stream, core.Alteration{Policy: &current.Policy, At: to[:max(1, min(len(stream.Members), len(stream.At)))]})
			}
			return nil
		})
	})
	return op, nil
}

// findQueue returns an existing queue to which the caller has some access, and which is not exclusive.
func (s *Session) findQueue(request Queue, rights *acl.Rights, access acl.Access) (*topology.Queue, error) {
	q := s.Front.View().Queue(request.VHost, request.Name)
	if q == nil {
		return nil, Missing(request)
	}
	if err := rights.May(access, auth.Queue, q.Name); err != nil {
		return nil, err
	}
	if q.Exclusive {
		return nil, declare.Locked(q.Name, q.VHost)
	}
	return q, nil
}

// DeleteQueue deletes a queue with its messages and bindings.
func DeleteQueue(ctx context.Context, s *Session, vhost string, d model.QueueDeletion) (*Op, error) {
	return send(ctx, s, []Queue{{VHost: vhost, Name: d.Name}}, func(request Queue, rights *acl.Rights) (method, error) {
		q, err := s.findQueue(request, rights, acl.Configure)
		if err == nil {
			err = s.Front.CheckDeletion(q, d)
		}
		if err != nil {
			return method{}, err
		}
		c, counts := deletion(request), s.count(ctx, q.Stream)
		counts.deleteAll(&c, q.Stream)
		if q.Kind != topology.Stream {
			err = d.CheckCounts(q, counts[q.Stream.ID])
		}
		return changing(&wire.QueueDelete{Queue: d.Name, IfUnused: d.IfUnused, IfEmpty: d.IfEmpty}, c), err
	})
}
