package management

import (
	"errors"
	"slices"
	"strings"

	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

func (r *request) subject(kind, name string) declare.Subject {
	return declare.Subject{Kind: kind, Name: name, VHost: r.channel.Client().VHost()}
}

func (r *request) checkNotReserved(kind, name string) error {
	if strings.HasPrefix(name, "amq.") {
		return errorf(statusForbidden, "%s starts with reserved prefix 'amq.'", r.subject(kind, name))
	}
	return nil
}

// isMissing reports whether err means that a queue does not exist, and not only that it is unavailable.
func isMissing(err error) bool {
	return err != nil && model.AsReply(err).Code == wire.NotFound && !errors.Is(err, model.ErrQueueUnavailable)
}

func (r *request) getQueue() error {
	name, err := r.name()
	if err != nil {
		return err
	}
	r.channel.DescribeQueue(name, func(status model.QueueStatus, err error) {
		if isMissing(err) {
			err = errorf(statusNotFound, "%s not found", r.subject("queue", name))
		}
		r.respondWithQueue(status, err)
	})
	return nil
}

func (r *request) putQueue() (err error) {
	m := &wire.QueueDeclare{Durable: true}
	if m.Queue, err = r.name(); err != nil {
		return err
	}
	if m.Queue == "" {
		return errorf(statusBadRequest, "declare queue with empty name not allowed")
	}
	if err := r.checkNotReserved("queue", m.Queue); err != nil {
		return err
	}
	err = r.decodeBody(fields{"durable": &m.Durable, "exclusive": &m.Exclusive, "auto_delete": &m.AutoDelete,
		"arguments": &m.Arguments})
	if err != nil {
		return err
	}
	r.channel.DeclareQueue(m, r.respondWithQueue)
	return nil
}

func (r *request) deleteQueue() error {
	name, err := r.name()
	if err != nil {
		return err
	}
	r.channel.DeleteQueue(model.QueueDeletion{Name: name}, r.respondWithCount)
	return nil
}

func (r *request) purgeQueue() error {
	name, err := r.name()
	if err != nil {
		return err
	}
	r.channel.PurgeQueue(name, func(count int64, err error) {
		if isMissing(err) {
			err = errorf(statusNotFound, "%s", model.AsReply(err).Text)
		}
		r.respondWithCount(count, err)
	})
	return nil
}

func messageCount(n int64) entry { return entry{"message_count", encoding.AppendUlong(nil, uint64(n))} }

func (r *request) respondWithCount(count int64, err error) {
	if err != nil {
		r.fail(err)
		return
	}
	r.respond(statusOK, appendMap(nil, messageCount(count)))
}

func (r *request) respondWithQueue(s model.QueueStatus, err error) {
	switch {
	case err != nil:
		r.fail(err)
	case s.Created:
		r.respond(statusCreated, encodeQueue(s))
	default:
		r.respond(statusOK, encodeQueue(s))
	}
}

// encodeQueue describes a queue. Clients depend on the exact types of the counts and of the replicas.
func encodeQueue(s model.QueueStatus) []byte {
	q, label := s.Queue, s.Queue.Label
	var replicas []string
	if label.Reply {
		label = topology.Label{Kind: "rabbit_volatile_queue", AutoDelete: true}
	} else {
		if _, ok := label.Arguments.Get("x-queue-type"); !ok {
			label.Arguments = slices.Clip(label.Arguments).PutString("x-queue-type", label.Kind)
		}
		for _, member := range q.Stream.Members {
			replicas = append(replicas, topology.NodeName(member.Node))
		}
	}
	entries := []entry{
		{"name", text(q.Name)},
		{"vhost", text(q.VHost)},
		{"type", text(label.Kind)},
		{"durable", boolean(label.Durable)},
		{"auto_delete", boolean(label.AutoDelete)},
		{"exclusive", boolean(label.Exclusive)},
		{"arguments", encodeArguments(label.Arguments)},
		messageCount(s.Messages),
		{"consumer_count", encoding.AppendUint(nil, uint32(s.Consumers))},
		{"replicas", encoding.AppendStringArray(nil, replicas)},
	}
	if q.Stream.Leader != 0 {
		entries = append(entries, entry{"leader", text(topology.NodeName(q.Stream.Leader))})
	}
	return appendMap(nil, entries...)
}
