package declare

import (
	"fmt"

	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

// Binding refuses a binding that an exchange of x's kind cannot have; q is nil where it
// does not lead to a queue.
func Binding(x *topology.Exchange, q *topology.Queue, key string, args wire.Table) error {
	why := ""
	switch x.Kind {
	case route.Headers:
		if v, there := args.Get("x-match"); there && v.Type != wire.TypeString {
			why = fmt.Sprintf("Invalid x-match field type %s (value %s); expected longstr", v.TypeName(), v)
			break
		}
		if _, text, ok := route.MatchKindOf(args); !ok {
			why = "Invalid x-match field value <<\"" + text + "\">>; expected all, any, all-with-x, " +
				"or any-with-x"
		}
	case route.ConsistentHash:
		_, why = route.Weight(key)
	case route.LocalRandom:
		switch {
		case key != "":
			why = "Non empty binding '" + key + "' key not permitted"
		case q == nil:
			why = "Destination not found"
		case q.Kind != topology.Classic:
			why = "Queue type rabbit_" + q.Kind + "_queue not valid for this exchange type"
		}
	}
	if why != "" {
		return wire.Errorf(wire.PreconditionFailed, "%s", why)
	}
	return nil
}
