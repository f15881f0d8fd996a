package management

import (
	"encoding/base64"
	"encoding/binary"
	"hash/fnv"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

// bindingAPI has the handlers for bindings.
type bindingAPI struct{ *Server }

func (s bindingAPI) routes() []route {
	return []route{
		{"GET", "bindings", managers, false, s.bindings},
		{"GET", "bindings/*", managers, true, s.bindings},
		{"GET", "bindings/*/e/*/*/*", managers, true, s.bindings},
		{"POST", "bindings/*/e/*/*/*", managers, true, change(s.Server, s.bind)},
		{"GET", "bindings/*/e/*/*/*/*", managers, true, s.binding},
		{"DELETE", "bindings/*/e/*/*/*/*", managers, true, change(s.Server, s.unbind)},
		{"GET", "exchanges/*/*/bindings/source", managers, true, s.bindings},
		{"GET", "exchanges/*/*/bindings/destination", managers, true, s.bindings},
		{"GET", "queues/*/*/bindings", managers, true, s.bindings},
	}
}

// propertiesKey names a binding among those between the same two ends: its routing
// key, and a digest of its arguments where it has any.
func propertiesKey(key string, args wire.Table) string {
	quoted := strings.ReplaceAll(url.QueryEscape(key), "~", "%7E")
	switch {
	case len(args) == 0 && key == "":
		return "~"
	case len(args) == 0:
		return quoted
	}
	h := fnv.New64a()
	_, _ = h.Write(args)
	return quoted + "~" + base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint64(nil, h.Sum64()))
}

// implicit returns the bindings to the default exchange that a path may select. Every queue has one.
func (s bindingAPI) implicit(c *call) (all []topology.BindingInfo) {
	add := func(vhost, queue string) {
		all = append(all, topology.BindingInfo{VHost: vhost, Destination: queue, Key: queue, ToQueue: true, Arguments: object{}})
	}
	if c.path[0] == "queues" {
		if q := s.f.View().Queue(c.arg(1), c.arg(2)); q != nil && !q.Reply {
			add(q.VHost, q.Name)
		}
		return all
	}
	for _, q := range s.f.View().Queues(c.arg(1)) {
		add(q.VHost, q.Name)
	}
	return all
}

// bound returns the bindings that a path selects. As in RabbitMQ, a missing queue or exchange has none, but that is
// certain only with current metadata.
func (s bindingAPI) bound(c *call) ([]topology.BindingInfo, error) {
	all := append(s.implicit(c), slices.DeleteFunc(s.f.View().Bindings(c.arg(1)), toMQTTRelay)...)
	keep := func(topology.BindingInfo) bool { return true }
	a, z := exchangeName(c.arg(3)), c.arg(5)
	switch last := c.path[len(c.path)-1]; {
	case len(c.path) <= 2:
		if c.arg(1) == "" {
			keep = func(b topology.BindingInfo) bool { return s.sees(c, b.VHost) }
		}
	case c.path[0] == "queues":
		if s.f.View().Queue(c.arg(1), c.arg(2)) == nil && !c.synced {
			return nil, apijson.ErrNotFound
		}
		keep = func(b topology.BindingInfo) bool { return b.ToQueue && b.Destination == c.arg(2) }
	case c.path[0] == "exchanges":
		x := exchangeName(c.arg(2))
		if s.f.View().Exchange(c.arg(1), x) == nil && !c.synced {
			return nil, apijson.ErrNotFound
		}
		keep = func(b topology.BindingInfo) bool { return b.Source == x }
		if last == "destination" {
			keep = func(b topology.BindingInfo) bool { return !b.ToQueue && b.Destination == x }
		}
	case c.arg(4) == "q":
		keep = func(b topology.BindingInfo) bool { return b.Source == a && b.ToQueue && b.Destination == z }
	case c.arg(4) == "e":
		z = exchangeName(z)
		keep = func(b topology.BindingInfo) bool { return b.Source == a && !b.ToQueue && b.Destination == z }
	default:
		return nil, apijson.ErrNotFound
	}
	return slices.DeleteFunc(all, func(b topology.BindingInfo) bool { return !keep(b) }), nil
}

func (s bindingAPI) bindings(c *call) (any, error) {
	l, err := c.paged()
	if err != nil {
		return nil, err
	}
	bs, err := s.bound(c)
	if err != nil {
		return nil, err
	}
	all := []object{}
	for i := range bs {
		all = append(all, binding(&bs[i]))
	}
	sortBy(all, "vhost", "source", "destination", "routing_key", "properties_key")
	return l.reply(all, nil, nil)
}

// named gives the one binding that a path names.
func (s bindingAPI) named(c *call) (*topology.BindingInfo, error) {
	bs, err := s.bound(c)
	if err != nil {
		return nil, err
	}
	for i := range bs {
		if propertiesKey(bs[i].Key, bs[i].Table) == c.arg(6) {
			return &bs[i], nil
		}
	}
	for i := range bs { // a client may have escaped the key once only
		if len(bs[i].Table) == 0 && bs[i].Key == c.arg(6) {
			return &bs[i], nil
		}
	}
	return nil, apijson.ErrNotFound
}

func (s bindingAPI) binding(c *call) (any, error) {
	b, err := s.named(c)
	if err != nil {
		return nil, err
	}
	return binding(b), nil
}

// toMQTTRelay reports whether a binding belongs to a node's internal queue for QoS 0 messages, which lists omit.
func toMQTTRelay(b topology.BindingInfo) bool {
	return b.ToQueue && strings.HasPrefix(b.Destination, interop.MQTTRelayPrefix)
}

func binding(b *topology.BindingInfo) object {
	o := operations.EncodeBinding(b)
	o["properties_key"] = propertiesKey(b.Key, b.Table)
	return o
}

func (s bindingAPI) bind(c *call, _ noQuery) (*operations.Op, error) {
	o, err := c.body()
	if err != nil {
		return nil, err
	}
	toQueue, destination := c.arg(4) == "q", c.arg(5)
	if c.arg(4) == "e" {
		destination = exchangeName(destination)
	} else if !toQueue {
		return nil, apijson.ErrNotFound
	}
	b, err := operations.DecodeBinding(c.arg(1), exchangeName(c.arg(3)), destination, toQueue, o)
	if err != nil {
		return nil, err
	}
	c.respondWith(http.StatusCreated, url.PathEscape(c.arg(5))+"/"+url.QueryEscape(propertiesKey(b.Key, b.Arguments)))
	return operations.Bind(c.Context(), c.session, b)
}

func (s bindingAPI) unbind(c *call, _ noQuery) (*operations.Op, error) {
	b, err := s.named(c)
	if err != nil {
		return nil, apijson.ErrNotFound.Explain(core.NotExist, "binding from exchange %q to %q not found", c.arg(3), c.arg(5))
	}
	return operations.Unbind(c.Context(), c.session, operations.BindingOf(b))
}
