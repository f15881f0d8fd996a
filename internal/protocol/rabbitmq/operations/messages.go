package operations

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
	"trine/internal/util/english"
	"trine/internal/util/uptime"
)

// inspectQueue checks that the caller may take messages from a queue, and returns its counts if they are known. what is
// RabbitMQ's name for the action.
func (s *Session) inspectQueue(ctx context.Context, request Queue, what string) (info core.QueueInfo, counted bool, err error) {
	var q *topology.Queue
	_, err = s.checkMethod(ctx, request.VHost, func(rights *acl.Rights) (_ method, err error) {
		if q, err = s.findQueue(request, rights, acl.Read); err == nil && q.Kind == topology.Stream {
			err = declare.NotOfStreams(what, q)
		}
		return method{}, err
	})
	if err != nil {
		return info, false, apijson.FromBroker(err)
	}
	info, counted = s.count(ctx, q.Stream)[q.Stream.ID]
	return info, counted, nil
}

// onChannel runs an action of the model with the caller's permissions, and returns its count.
func (s *Session) onChannel(ctx context.Context, q Queue, start func(ch *model.Channel, name string, done func(int64, error))) (int64, error) {
	conn := amqp091.OpenLocal(s.Front, s.Caller, q.VHost, s.Client)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	var count atomic.Int64
	err := conn.Run(ctx, func(ch *model.Channel, done func(error)) {
		start(ch, q.Name, func(n int64, err error) {
			count.Store(n)
			done(err)
		})
	})
	return count.Load(), apijson.FromBroker(err)
}

// PurgeQueue deletes the messages of a queue that are not delivered to a consumer.
func PurgeQueue(ctx context.Context, s *Session, q Queue) (*operation.Op[monitor.Purged], error) {
	info, counted, err := s.inspectQueue(ctx, q, "queue.purge")
	if err != nil {
		return nil, err
	}
	c, op := run(q, "Purge"), new(operation.Op[monitor.Purged])
	var changes []operation.Change
	if c.Messages, c.Uncounted = info.Messages()-info.Lent, !counted; c.Destroys() {
		changes = append(changes, c)
	}
	op.Add(func(ctx context.Context) (err error) {
		op.Result.Purged, err = s.onChannel(ctx, q, (*model.Channel).PurgeQueue)
		return err
	}, changes...)
	return op, nil
}

// Requeue makes a batch of the messages ready that the default delivery limit has set aside.
func Requeue(ctx context.Context, s *Session, q Queue) (*operation.Op[monitor.Requeued], error) {
	if _, _, err := s.inspectQueue(ctx, q, "requeue"); err != nil {
		return nil, err
	}
	op := new(operation.Op[monitor.Requeued])
	op.Add(func(ctx context.Context) (err error) {
		op.Result.Requeued, err = s.onChannel(ctx, q, (*model.Channel).RequeueSetAside)
		return err
	}, run(q, "Requeue the messages that are set aside in"))
	return op, nil
}

// MoveMessages publishes the ready messages of a queue to another one in the same virtual host, within a limit.
// It stops when the destination is full. If to is empty, it returns each dead letter to its original queue.
func MoveMessages(ctx context.Context, s *Session, from Queue, to string, limit monitor.MoveLimit) (*operation.Op[monitor.MovedMessages], error) {
	info, counted, err := s.inspectQueue(ctx, from, "basic.get")
	if err != nil {
		return nil, err
	}
	target := s.Front.View().Queue(from.VHost, to)
	if target == nil && to != "" {
		return nil, Missing(Queue{VHost: from.VHost, Name: to})
	}
	_, err = s.checkMethod(ctx, from.VHost, func(rights *acl.Rights) (method, error) {
		if target == nil {
			return method{}, rights.May(acl.Write, auth.Exchange, "")
		}
		return method{}, cmp.Or(rights.MayKnow(auth.Queue, to), rights.May(acl.Write, auth.Exchange, ""))
	})
	if err != nil {
		return nil, apijson.FromBroker(err)
	}
	left := max(0, info.Ready-limit.Messages)
	info.Ready -= left
	c, op := run(from, "Move the ready messages of"), new(operation.Op[monitor.MovedMessages])
	if target == nil {
		c = run(from, "Return the dead letters in")
		if c.Text += " to their original queues"; counted {
			c.Text += fmt.Sprintf(" (%s)", english.Count(info.Ready, "ready message"))
		}
	} else {
		if c.Text += fmt.Sprintf(" to queue %q", to); counted {
			c.Set("ready messages", english.Number(info.Ready+left), english.Number(left))
		}
		if there, ok := s.count(ctx, target.Stream)[target.Stream.ID]; ok && target.Stream.Queue != nil {
			if room, _ := target.Stream.Queue.Room(&there); room < info.Ready {
				op.Warn("queue %q can take only %s of the %s messages; the move stops when it is full", to, english.Number(room), english.Number(info.Ready))
			}
		}
	}
	op.Add(func(ctx context.Context) (err error) {
		op.Result, err = s.move(ctx, from, to, limit)
		if err = apijson.FromBroker(err); err != nil && op.Result.Moved > 0 {
			n := op.Result.Moved
			c := run(from, fmt.Sprintf("Move %s %s of", english.Number(n), english.Plural(n, "message", "messages")))
			return operation.Partial([]operation.Change{c}, err)
		}
		return err
	}, c)
	return op, nil
}

func (s *Session) move(ctx context.Context, from Queue, to string, limit monitor.MoveLimit) (result monitor.MovedMessages, err error) {
	conn := amqp091.OpenLocal(s.Front, s.Caller, from.VHost, s.Client)
	defer conn.Close()
	count := func(queue string) (int64, error) {
		m, err := conn.Call(ctx, &wire.QueueDeclare{Queue: queue, Passive: true})
		if err != nil {
			return 0, err
		}
		return int64(m.(*wire.QueueDeclareOk).Messages), nil
	}
	ready, err := count(from.Name)
	if err == nil && to != "" {
		_, err = count(to)
	}
	if err != nil {
		return result, err
	}
	ready = min(ready, limit.Messages)
	var moved int
	var skipped map[string]int
	if to == "" {
		var returned *amqp091.Returned
		returned, err = conn.Return(ctx, from.Name, int(ready), limit.Time)
		moved, skipped = returned.Moved, returned.Skipped
	} else {
		moved, err = conn.Move(ctx, from.Name, to, int(ready), uptime.Now().Add(limit.Time))
	}
	result = monitor.MovedMessages{Moved: int64(moved), Left: ready - int64(moved)}
	if err == nil {
		// New messages do not count. They may be the moved ones, dead-lettered again, which the caller would move twice.
		ready, err = count(from.Name)
		result.Left = min(result.Left, ready)
	}
	for _, reason := range slices.Sorted(maps.Keys(skipped)) {
		n := int64(skipped[reason])
		result.Skipped, result.Left = append(result.Skipped, monitor.SkippedMessages{Count: n, Reason: reason}), max(0, result.Left-n)
	}
	return result, err
}
