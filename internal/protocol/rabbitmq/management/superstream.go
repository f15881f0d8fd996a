package management

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stream"
	streamwire "trine/internal/protocol/rabbitmq/stream/wire"
	"trine/internal/protocol/rabbitmq/wire"
)

// putSuperStream creates a super stream with numbered partitions, or with one partition for each binding key.
func (s *server) putSuperStream(c *call) (any, error) {
	vhost, name := c.arg(2), c.arg(3)
	if !s.f.View().HasHost(vhost) {
		return nil, notFound("vhost_not_found")
	}
	if !s.enters(c, vhost) {
		return nil, s.noVHostAccess(c, vhost)
	}
	body, err := c.body()
	if err != nil {
		return nil, err
	}
	keys, err := superStreamKeys(body)
	if err != nil {
		return nil, err
	}
	arguments, err := superStreamArguments(body["arguments"])
	if err != nil {
		return nil, err
	}
	partitions := make([]string, len(keys))
	for i, key := range keys {
		partitions[i] = name + "-" + key
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.Context()), superStreamTimeout)
	defer cancel()
	local := amqp091.OpenLocal(s.f, c.Principal, vhost, c.info())
	defer local.Close()
	err = local.Run(ctx, func(ch *model.Channel, done func(error)) {
		stream.CreateSuperStream(ch, name, partitions, keys, arguments, done)
	})
	switch {
	case err == nil:
		return nil, nil
	case errors.As(err, new(*wire.Error)):
		return nil, fromBroker(err)
	case ctx.Err() != nil:
		return nil, unsure(err)
	}
	return nil, bad(err.Error())
}

// superStreamTimeout limits the creation of all partitions. The creation continues if the client disconnects, because
// an incomplete super stream would send keys to the wrong partitions.
const superStreamTimeout = 30 * answerMax

// superStreamKeys returns the binding keys that a request's "partitions" or "binding-keys" asks for.
func superStreamKeys(body object) (keys []string, err error) {
	switch numbered, named := body["partitions"] != nil, body["binding-keys"] != nil; {
	case numbered && named:
		return nil, bad("Specify partitions or binding keys, not both")
	case numbered:
		return partitionNumbers(body["partitions"])
	case !named:
		return nil, bad("Must specify partitions or binding keys")
	}
	for key := range strings.SplitSeq(text(body, "binding-keys"), ",") {
		if key = strings.TrimSpace(key); key != "" {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return nil, bad("The number of binding keys must be greater than 0")
	}
	return keys, nil
}

func partitionNumbers(count any) (keys []string, err error) {
	switch n, err := strconv.Atoi(fmt.Sprint(count)); {
	case err != nil:
		return nil, bad("The partitions must be a number")
	case n < 1:
		return nil, bad("The partition number must be greater than 0")
	case n > stream.PartitionsMax:
		return nil, bad("The partition number must not exceed " + strconv.Itoa(stream.PartitionsMax))
	default:
		for i := range n {
			keys = append(keys, strconv.Itoa(i))
		}
		return keys, nil
	}
}

// superStreamArguments converts a request's "arguments", which have the names that the stream protocol uses.
func superStreamArguments(value any) (properties streamwire.Properties, err error) {
	arguments, ok := value.(object)
	if !ok && value != nil {
		return nil, bad("arguments must be an object")
	}
	for key, v := range arguments {
		properties = append(properties, streamwire.Property{Key: key, Value: fmt.Sprint(v)})
	}
	return properties, nil
}
