package management

import (
	"fmt"
	"strconv"
	"strings"

	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/stream"
	streamwire "trine/internal/protocol/rabbitmq/stream/wire"
)

// putSuperStream creates a super stream with numbered partitions, or with one partition for each binding key.
func (s streamAPI) putSuperStream(c *call, _ noQuery) (*operations.Op, error) {
	vhost, name := c.arg(2), c.arg(3)
	if !s.f.View().HasHost(vhost) {
		return nil, operations.NoVHost(vhost)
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
	return operations.CreateSuperStream(c.Context(), c.session, operations.SuperStream{VHost: vhost, Name: name, Keys: keys, Arguments: arguments})
}

// superStreamKeys returns the binding keys that a request's "partitions" or "binding-keys" asks for.
func superStreamKeys(body object) (keys []string, err error) {
	switch numbered, named := body["partitions"] != nil, body["binding-keys"] != nil; {
	case numbered && named:
		return nil, apijson.Bad("Specify partitions or binding keys, not both")
	case numbered:
		return partitionNumbers(body["partitions"])
	case !named:
		return nil, apijson.Bad("Must specify partitions or binding keys")
	}
	for key := range strings.SplitSeq(apijson.Text(body, "binding-keys"), ",") {
		if key = strings.TrimSpace(key); key != "" {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return nil, apijson.Bad("The number of binding keys must be greater than 0")
	}
	return keys, nil
}

func partitionNumbers(count any) (keys []string, err error) {
	switch n, err := strconv.Atoi(fmt.Sprint(count)); {
	case err != nil:
		return nil, apijson.Bad("The partitions must be a number")
	case n < 1:
		return nil, apijson.Bad("The partition number must be greater than 0")
	case n > stream.PartitionsMax:
		return nil, apijson.Bad("The partition number must not exceed " + strconv.Itoa(stream.PartitionsMax))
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
		return nil, apijson.Bad("arguments must be an object")
	}
	for key, v := range arguments {
		properties = append(properties, streamwire.Property{Key: key, Value: fmt.Sprint(v)})
	}
	return properties, nil
}
