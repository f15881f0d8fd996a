package management

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"unicode/utf8"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	kinds "trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/httpjson"
	"trine/internal/util/memory"
)

// exchangeAPI has the handlers for exchanges.
type exchangeAPI struct{ *Server }

func (s exchangeAPI) routes() []route {
	return []route{
		{"GET", "exchanges", managers, false, s.exchanges},
		{"GET", "exchanges/*", managers, true, s.exchanges},
		{"GET", "exchanges/*/*", managers, true, s.exchange},
		{"PUT", "exchanges/*/*", managers, true, put(s.Server, s.putExchange)},
		{"DELETE", "exchanges/*/*", managers, true, change(s.Server, s.removeExchange)},
		{"POST", "exchanges/*/*/publish", managers, true, unplanned(s.publish)},
		{"POST", "queues/*/*/get", managers, true, unplanned(s.get)},
	}
}

// exchangeName gives the exchange that a path names: the default one has no name.
func exchangeName(s string) string {
	if s == "amq.default" {
		return ""
	}
	return s
}

func (s exchangeAPI) listExchanges(c *call, host string) ([]object, error) {
	rates, err := c.span("msg_rates")
	if err != nil {
		return nil, err
	}
	stats := statSums{}
	for _, p := range s.gather(c, "exchanges") {
		for name, st := range p.Exchanges {
			stats.add(name, st)
		}
	}
	all := []object{}
	for _, x := range s.f.View().Exchanges(host) {
		if host == "" && !s.sees(c, x.VHost) {
			continue
		}
		o := object{"name": x.Name, "vhost": x.VHost, "type": x.Type, "durable": x.Durable,
			"auto_delete": x.AutoDelete, "internal": x.Internal, "arguments": x.Arguments}
		if x.Predeclared {
			o["user_who_performed_action"] = "rmq-internal"
		}
		if x.Shared {
			o["trine_shared"] = true
		}
		if x.Policy != "" {
			o["policy"] = x.Policy
		}
		stats[x.VHost+"\x00"+x.Name].addMessageStats(o, rates, passed)
		all = append(all, o)
	}
	return all, nil
}

func (s exchangeAPI) exchanges(c *call) (any, error) {
	l, err := c.paged()
	if err != nil {
		return nil, err
	}
	all, err := s.listExchanges(c, c.arg(1))
	if err != nil {
		return nil, err
	}
	return l.reply(c.withPolicy(all), nil, nil)
}

func (s exchangeAPI) exchange(c *call) (any, error) {
	all, err := s.listExchanges(c, c.arg(1))
	if err != nil {
		return nil, err
	}
	all = with(all, "name", exchangeName(c.arg(2)))
	if len(all) == 0 {
		return nil, apijson.ErrNotFound
	}
	all[0]["incoming"], all[0]["outgoing"] = []object{}, []object{}
	if store := s.f.View().Store(topology.Delays, c.arg(1), exchangeName(c.arg(2))); store != nil {
		if i, ok := s.ops.Inspect(c.Context(), []*core.Stream{store.Stream}, operations.InspectTimeout)[store.Stream.ID]; ok {
			all[0]["messages_delayed"], all[0]["messages_overdue"] = i.Messages(), i.Forwarding
		}
	}
	return all[0], nil
}

// publish puts one message in, and says whether it found a queue.
func (s exchangeAPI) publish(c *call) (any, error) {
	if s.f.View().Exchange(c.arg(1), exchangeName(c.arg(2))) == nil {
		return nil, apijson.NotFound("exchange_not_found")
	}
	b, err := c.body("routing_key", "properties", "payload", "payload_encoding")
	if err != nil {
		return nil, err
	}
	payload, ok := b["payload"].(string)
	if !ok {
		return nil, apijson.Bad("payload_not_string")
	}
	body := []byte(payload)
	switch enc := apijson.Text(b, "payload_encoding"); enc {
	case "string":
	case "base64":
		if body, err = base64.StdEncoding.DecodeString(payload); err != nil {
			return nil, apijson.Bad([]string{"not_base64", payload})
		}
	default:
		return nil, apijson.Bad([]string{"unsupported_encoding", enc})
	}
	o, _ := b["properties"].(object)
	props, err := fieldsOf(o)
	if err != nil {
		return nil, err
	}
	key := apijson.Text(b, "routing_key")
	if len(key) > wire.ShortMax {
		return nil, apijson.Bad("routing key is too long")
	}
	d := amqp091.OpenLocal(s.f, c.Principal, c.arg(1), c.info())
	defer d.Close()
	ctx, cancel := context.WithTimeout(c.Context(), operations.Timeout)
	defer cancel()
	routed, err := d.Publish(ctx, exchangeName(c.arg(2)), key, props, body)
	d.AwaitRate(ctx)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return nil, apijson.Bad("confirm_timeout Timed out waiting for a publisher confirm. The message may " +
			"still have been enqueued. Check the health of the queues bound to this exchange.")
	case core.KindOf(err) == core.Refused:
		return nil, apijson.Bad("rejected Unable to publish message. Check queue limits.")
	case err != nil:
		return nil, fromChannel(err)
	}
	return object{"routed": routed}, nil
}

// getMax bounds how many messages one request takes.
const getMax = 10000

// getReserveBytes is reserved before a request takes messages, because their sizes are not known.
const getReserveBytes = 16 << 20

// ackmodes say what becomes of what was got: taken at once, or rejected afterwards,
// to go back or not.
var ackmodes = map[string]struct{ noAck, requeue bool }{"ack_requeue_true": {false, true},
	"ack_requeue_false": {true, false}, "reject_requeue_true": {false, true},
	"reject_requeue_false": {false, false}}

// get takes messages out of a queue, or shows them.
func (s exchangeAPI) get(c *call) (any, error) {
	if s.f.View().Queue(c.arg(1), c.arg(2)) == nil {
		return nil, apijson.NotFound("queue_not_found")
	}
	b, err := c.body("ackmode", "count", "encoding")
	if err != nil {
		return nil, err
	}
	mode, ok := ackmodes[apijson.Text(b, "ackmode")]
	if !ok {
		return nil, apijson.Bad(fmt.Sprintf("Invalid ackmode value: %v. Valid values are: ack_requeue_true, "+
			"ack_requeue_false, reject_requeue_true, reject_requeue_false", b["ackmode"]))
	}
	enc := apijson.Text(b, "encoding")
	if enc != "auto" && enc != "base64" {
		return nil, apijson.Bad("Unsupported encoding. Please use auto or base64.")
	}
	count, ok := apijson.Number(b, "count")
	if !ok {
		return nil, apijson.Bad("count must be a number")
	}
	truncate := -1
	if n, ok := apijson.Number(b, "truncate"); ok {
		truncate = n
	}
	d := amqp091.OpenLocal(s.f, c.Principal, c.arg(1), c.info())
	defer d.Close()
	ctx, cancel := context.WithTimeout(c.Context(), operations.Timeout)
	defer cancel()
	account := s.f.Budget().Account()
	reserved, err := account.Reserve(ctx, memory.Admin, getReserveBytes, getReserveBytes)
	if err != nil {
		return nil, fromChannel(err)
	}
	defer reserved.Release()
	all, tags, size := []object{}, []uint64{}, 0
	for len(all) < min(count, getMax) && size < account.Limit(memory.Admin) {
		m, err := d.Get(ctx, c.arg(2), mode.noAck)
		if err != nil {
			return nil, fromChannel(err)
		}
		if m == nil {
			break
		}
		all, tags = append(all, got(m, enc, truncate)), append(tags, m.Tag)
		size += len(m.Properties) + len(truncated(m.Body, truncate))
		reserved.Resize(getReserveBytes + size)
	}
	if !mode.noAck {
		for _, tag := range tags {
			if err := d.Reject(ctx, c.arg(2), tag, mode.requeue); err != nil {
				return nil, fromChannel(err)
			}
		}
	}
	reserved.Resize(size)
	httpjson.KeepUntilSent(c.Request, &reserved)
	return all, nil
}

// truncated returns the first n bytes of a body, or all of it if n is negative.
func truncated(body []byte, n int) []byte {
	if n < 0 {
		return body
	}
	return body[:min(len(body), n)]
}

func got(m *amqp091.LocalMessage, enc string, truncate int) object {
	body := truncated(m.Body, truncate)
	o := object{"payload_bytes": len(m.Body), "redelivered": m.Redelivered, "exchange": m.Exchange,
		"routing_key": m.Key, "message_count": m.Ready, "properties": propertiesOf(m.Properties)}
	if enc == "auto" && utf8.Valid(body) {
		o["payload"], o["payload_encoding"] = string(body), "string"
	} else {
		o["payload"], o["payload_encoding"] = base64.StdEncoding.EncodeToString(body), "base64"
	}
	return o
}

func (s exchangeAPI) putExchange(c *call, q putQuery) (*operations.Op, error) {
	o, err := c.body()
	if err != nil {
		return nil, err
	}
	x, err := operations.DecodeExchange(c.arg(1), c.arg(2), o)
	if err != nil {
		return nil, err
	}
	if old := s.f.View().Exchange(x.VHost, x.Name); old != nil && q.Mode == operations.Alter {
		keep(o, "type", &x.Type, old.Type)
		keep(o, "durable", &x.Durable, old.Durable)
		keep(o, "auto_delete", &x.AutoDelete, old.AutoDelete)
		keep(o, "internal", &x.Internal, old.Internal)
		keep(o, "arguments", &x.Arguments, old.Arguments)
	}
	if x.Type = cmp.Or(x.Type, "direct"); kinds.KindOf(x.Type) == 0 && x.Type != kinds.Delayed {
		return nil, apijson.Bad("invalid exchange type '" + x.Type + "'")
	}
	return operations.DeclareExchanges(c.Context(), c.session, q.Mode, x)
}

type deleteExchangeQuery struct {
	IfUnused bool `query:"if-unused"`
}

func (s exchangeAPI) removeExchange(c *call, q deleteExchangeQuery) (*operations.Op, error) {
	return operations.DeleteExchanges(c.Context(), c.session, q.IfUnused, operations.Exchange{VHost: c.arg(1), Name: exchangeName(c.arg(2))})
}
