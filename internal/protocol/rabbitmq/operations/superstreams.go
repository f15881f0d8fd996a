package operations

import (
	"cmp"
	"context"
	"errors"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stream"
	streamwire "trine/internal/protocol/rabbitmq/stream/wire"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/operation"
)

// superStreamTimeout limits the creation of all partitions. The creation continues if the client disconnects, because
// an incomplete super stream would send keys to the wrong partitions.
const superStreamTimeout = 30 * Timeout

// SuperStream is a request to create a super stream with one partition for each binding key.
type SuperStream struct {
	VHost, Name string
	Keys        []string
	Arguments   streamwire.Properties
}

// CreateSuperStream creates the exchange, the streams and the bindings of a super stream.
func CreateSuperStream(ctx context.Context, s *Session, request SuperStream) (*Op, error) {
	vhost, name := request.VHost, declare.Name(request.Name)
	var partitions []string
	for _, key := range request.Keys {
		partitions = append(partitions, declare.Name(name+"-"+key))
	}
	arguments, err := stream.CheckSuperStream(name, partitions, request.Keys, request.Arguments)
	if err != nil {
		return nil, apijson.Bad(apijson.Reason(err))
	}
	m, err := s.checkMethod(ctx, vhost, func(rights *acl.Rights) (m method, err error) {
		err = cmp.Or(rights.May(acl.Configure, auth.Exchange, name), rights.May(acl.Read, auth.Exchange, name))
		for i := 0; i < len(partitions) && err == nil; i++ {
			err = cmp.Or(rights.May(acl.Configure, auth.Queue, partitions[i]), rights.May(acl.Write, auth.Queue, partitions[i]))
		}
		if err != nil {
			return m, err
		}
		if err := stream.CheckUnused(s.Front.View(), vhost, name, partitions); err != nil {
			return m, apijson.Bad(apijson.Reason(err)).Explain(core.Exist, "%s", apijson.Reason(err))
		}
		m.changes = []operation.Change{{Action: operation.Create, Kind: "super stream", VHost: vhost, Name: name}}
		for i := 0; i < len(partitions) && err == nil; i++ {
			var one method
			one, err = s.checkQueue(Replace, Queue{VHost: vhost, Name: partitions[i], Durable: true, Arguments: arguments}, rights)
			m.changes = append(m.changes, one.changes...)
		}
		return m, err
	})
	if err != nil {
		return nil, apijson.FromBroker(err)
	}
	op := new(Op)
	op.Add(func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), superStreamTimeout)
		defer cancel()
		conn := amqp091.OpenLocal(s.Front, s.Caller, vhost, s.Client)
		defer conn.Close()
		err := conn.Run(ctx, func(ch *model.Channel, done func(error)) {
			stream.CreateSuperStream(ch, name, partitions, request.Keys, request.Arguments, done)
		})
		switch {
		case err == nil || errors.As(err, new(*wire.Error)):
			return apijson.FromBroker(err)
		case ctx.Err() != nil:
			return apijson.FromCluster(err)
		}
		return apijson.Bad(err.Error())
	}, m.changes...)
	return op, nil
}
