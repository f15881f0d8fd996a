package server

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"trine/internal/core"
	"trine/internal/protocol"
	kafka "trine/internal/protocol/kafka/setup"
	amqp "trine/internal/protocol/rabbitmq/setup"
	rocketmq "trine/internal/protocol/rocketmq/setup"
)

// This is the only list of protocols. To add one, add its value here; see internal/protocol/example.
func init() { protocol.Register(amqp.Protocol, kafka.Protocol, rocketmq.Protocol) }

// of returns the settings of one protocol, by their type.
func of[S protocol.Settings](c *config) (one S) {
	for _, p := range c.protocols {
		if s, is := p.(S); is {
			return s
		}
	}
	return one
}

// about is what protocols are told of the node.
func (c *config) about() *protocol.Node {
	replicas, _ := c.wantedReplicas(1)
	return &protocol.Node{Data: c.Data, Advertise: c.Advertise, ID: core.NodeID(c.Node), LoadBalancer: c.LoadBalancer,
		Replicas: replicas, NewDefaults: c.newDefaults(), Published: c.published}
}

// off is the address of a listener that is not wanted.
const off = protocol.Off

// listeners returns all that there may be.
func (c *config) listeners() []protocol.Listener {
	http := []protocol.Listener{{Flag: "http", At: &c.HTTP.Listen, Title: "HTTP (health, metrics, API)"},
		{Flag: "https", At: &c.HTTP.ListenTLS, Title: "HTTPS", Secured: true}}
	if c.alone() {
		names := of[*rocketmq.Settings](c)
		return append([]protocol.Listener{{Flag: "nameserver", At: &names.NameServer, Title: "RocketMQ NameServer", Secured: names.RequiresTLS()}}, http...)
	}
	all := []protocol.Listener{{Flag: "listen", At: &c.Listen}}
	for _, p := range c.protocols {
		all = append(all, p.Listeners(c.about())...)
	}
	return append(append(all, http...), protocol.Listener{Flag: "metrics", At: &c.HTTP.Metrics},
		protocol.Listener{Flag: "metrics-kafka", At: &c.HTTP.Kafka}, protocol.Listener{Flag: "metrics-rocketmq", At: &c.HTTP.RocketMQ})
}

// namedKafkaFlag is the flag of Kafka's additional listeners, which is a list.
const namedKafkaFlag = "kafka-listeners"

// rewriteAddresses replaces the address of each listener with the result of rewrite. name is the listener's flag, or
// kafka/NAME for one of namedKafkaFlag.
func (c *config) rewriteAddresses(rewrite func(name, address string) string) {
	if more := of[*kafka.Settings](c).More; !c.alone() {
		for i, listener := range more {
			if name, address, ok := strings.Cut(strings.TrimSpace(listener), "://"); ok {
				more[i] = name + "://" + rewrite("kafka/"+strings.ToUpper(name), address)
			}
		}
	}
	for _, l := range c.listeners() {
		if l.Flag == namedKafkaFlag {
			continue
		}
		if address := rewrite(l.Flag, *l.At); address != *l.At {
			*l.At = address
		}
	}
}

// places returns the listeners for which operators look, in the order in which they are shown.
// It omits those that are off, unless they are on by default.
func (c *config) places() []protocol.Listener {
	return slices.DeleteFunc(c.listeners(), func(l protocol.Listener) bool {
		return l.Title == "" || (l.Secured || l.OnRequest != 0) && *l.At == off
	})
}

// checkProtocols refuses what cannot work.
func (c *config) checkProtocols() error {
	if c.alone() {
		names := *of[*rocketmq.Settings](c)
		if names.NameServer == off {
			return errors.New("--nameserver cannot be off with --roles nameserver")
		}
		names.Off()
		return names.Check(c.about())
	}
	for _, p := range c.protocols {
		if err := p.Check(c.about()); err != nil {
			return err
		}
	}
	return nil
}

// returns tells how long each stream's preferred leader must have been in sync until it leads again; 0: as usual.
func (c *config) returns() func(stream string) core.Time {
	after := map[string]func(string) core.Time{} // by what the streams' names begin with
	for i, p := range c.protocols {
		if r, is := p.(protocol.Return); is {
			after[protocol.All()[i].Streams] = r.Return()
		}
	}
	return func(stream string) core.Time {
		top, _, _ := strings.Cut(stream, "/")
		if delay := after[top+"/"]; delay != nil {
			return delay(stream)
		}
		return 0
	}
}

// replaceable asks a stream's protocol whether automatic repair may replace a replica that Stream.At lists.
func (c *config) replaceable() func(*core.Stream, core.NodeID, func(string) (core.Document, bool)) bool {
	placements := map[string]protocol.Placement{} // by the prefix of the streams' names
	for i, p := range c.protocols {
		if placement, ok := p.(protocol.Placement); ok {
			placements[protocol.All()[i].Streams] = placement
		}
	}
	return func(s *core.Stream, node core.NodeID, document func(string) (core.Document, bool)) bool {
		placement := placements[s.Name[:strings.IndexByte(s.Name, '/')+1]]
		return placement != nil && placement.Replaceable(s, node, document)
	}
}

// tables are what a configuration file sets: the node's settings by their names, and for each protocol a struct
// with the protocol's name as its only key.
func (c *config) tables() (all []reflect.Value) {
	all = append(all, reflect.ValueOf(c))
	for i, p := range c.protocols {
		v := reflect.New(reflect.StructOf([]reflect.StructField{{Name: "Settings", Type: reflect.TypeOf(p),
			Tag: reflect.StructTag(`toml:"` + string(protocol.All()[i].Protocol) + `"`)}}))
		v.Elem().Field(0).Set(reflect.ValueOf(p))
		all = append(all, v)
	}
	return all
}

// decode reads a configuration file into c. The error for keys that nothing knows is a toml.StrictMissingError.
func (c *config) decode(file []byte) error {
	var unknown []toml.DecodeError
	for i, table := range c.tables() {
		err := toml.NewDecoder(bytes.NewReader(file)).DisallowUnknownFields().Decode(table.Interface())
		var missing *toml.StrictMissingError
		if err != nil && !errors.As(err, &missing) {
			return err
		}
		if missing == nil {
			continue
		}
		for _, e := range missing.Errors {
			of := slices.IndexFunc(protocol.All(), func(p protocol.Protocol) bool { return string(p.Protocol) == e.Key()[0] })
			if of == i-1 {
				unknown = append(unknown, e)
			}
		}
	}
	if len(unknown) == 0 {
		return nil
	}
	slices.SortStableFunc(unknown, func(a, b toml.DecodeError) int {
		x, _ := a.Position()
		y, _ := b.Position()
		return x - y
	})
	return &toml.StrictMissingError{Errors: unknown}
}
