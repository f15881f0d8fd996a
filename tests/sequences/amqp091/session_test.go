//go:build full

package amqp091

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/protocol/rabbitmq/wire"
	"trine/tests/support/nodes"
	"trine/tests/support/sequence"
)

// The channels that scripts do not name. Those that they name are a, b, and the transactional t.
const adminChannel, publishChannel = "admin", "publish"

// defaultSize is the size of a message in bytes, unless its command specifies another.
const defaultSize = 10

// session implements sequence.Session. Each channel has its own connection, and is opened when it is needed.
type session struct {
	host, prefix string
	clients      map[string]*client
	queues       map[string]string // the type of each queue that may exist
	exchanges    map[string]bool
	policies     map[string]bool
	mirrored     bool

	steps, messages, consumers int               // counters
	unconfirmed                map[uint64]string // names of messages, by sequence number
	events, notes              []string          // of the last command
}

func open(broker sequence.Broker, prefix string) (sequence.Session, error) {
	return &session{host: broker.Hosts[0], prefix: prefix, clients: map[string]*client{}, queues: map[string]string{},
		exchanges: map[string]bool{}, policies: map[string]bool{}, unconfirmed: map[uint64]string{}}, nil
}

func (s *session) record(format string, args ...any) {
	s.events = append(s.events, fmt.Sprintf(format, args...))
}

// use calls f with an open channel. It records a refusal instead of returning it.
func (s *session) use(name string, f func(*client) error) (err error) {
	c := s.clients[name]
	if c == nil {
		if c, err = dial(s.host, func(m wire.Method, content *message) { s.notified(s.clients[name], m, content) }); err != nil {
			return err
		}
		s.clients[name] = c
	}
	if !c.opened {
		_, _, err = c.call(&wire.ChannelOpen{})
		if mode := map[string]wire.Method{publishChannel: &wire.ConfirmSelect{}, "t": &wire.TxSelect{}}[name]; mode != nil && err == nil {
			_, _, err = c.call(mode)
		}
		if c.opened = true; err != nil {
			return err
		}
	}
	var closed *closedError
	if err = f(c); !errors.As(err, &closed) {
		return err
	}
	s.record("%s %v", name, closed)
	if name == publishChannel {
		clear(s.unconfirmed)
	}
	if closed.scope == "connection" {
		c.conn.Close()
		delete(s.clients, name)
	}
	return nil
}

// call runs a method whose response has no content.
func (s *session) call(name string, m wire.Method) error {
	return s.use(name, func(c *client) error {
		response, _, err := c.call(m)
		switch ok := response.(type) {
		case *wire.QueuePurgeOk:
			s.record("purged %d", ok.Messages)
		case *wire.QueueDeleteOk:
			s.record("deleted %d", ok.Messages)
		case *wire.ChannelCloseOk:
			c.reset()
		}
		return err
	})
}

func (s *session) notified(c *client, m wire.Method, content *message) {
	switch m := m.(type) {
	case *wire.BasicDeliver:
		result := m.Tag + " " + content.describe(m.Redelivered)
		if !strings.HasSuffix(m.Tag, "-auto") {
			c.held = append(c.held, delivery{m.DeliveryTag, s.steps, m.Tag, result})
		}
		s.record("%s", result)
	case *wire.BasicCancel:
		c.consumers = slices.DeleteFunc(c.consumers, func(tag string) bool { return tag == m.Tag })
		s.record("%s canceled", m.Tag)
	case *wire.BasicReturn:
		s.record("returned %s with %d", content.describe(false), m.Code)
	case *wire.BasicAck:
		s.confirm(m.DeliveryTag, m.Multiple, false)
	case *wire.BasicNack:
		s.confirm(m.DeliveryTag, m.Multiple, true)
	}
}

func (s *session) confirm(tag uint64, multiple, refused bool) {
	for _, number := range slices.Sorted(maps.Keys(s.unconfirmed)) {
		if number == tag || multiple && number < tag {
			if refused {
				s.record("refused %s", s.unconfirmed[number])
			}
			delete(s.unconfirmed, number)
		}
	}
}

func (s *session) Do(line string) error {
	s.events, s.notes, s.steps = nil, nil, s.steps+1
	c := sequence.Parse(line)
	args := append(c.Args, "", "", "")
	first, second := s.prefix+args[0], s.prefix+args[1]
	switch c.Verb {
	case "declare": // QUEUE type=T auto-delete=true ARGUMENT=VALUE...
		s.queues[args[0]] = cmp.Or(s.queues[args[0]], c.Options["type"], "classic")
		return s.call(adminChannel, &wire.QueueDeclare{Queue: first, Durable: true, AutoDelete: c.Bool("auto-delete"), Arguments: s.arguments(c)})
	case "delete":
		return s.call(adminChannel, &wire.QueueDelete{Queue: first, IfUnused: c.Bool("if-unused"), IfEmpty: c.Bool("if-empty")})
	case "purge":
		return s.call(adminChannel, &wire.QueuePurge{Queue: first})
	case "exchange":
		s.exchanges[first] = true
		declare := &wire.ExchangeDeclare{Exchange: first, Type: c.Options["type"], Durable: true, AutoDelete: c.Bool("auto-delete")}
		if c.Has("alternate") {
			declare.Arguments = declare.Arguments.PutString("alternate-exchange", s.prefix+c.Options["alternate"])
		}
		return s.call(adminChannel, declare)
	case "delete-exchange":
		return s.call(adminChannel, &wire.ExchangeDelete{Exchange: first, IfUnused: c.Bool("if-unused")})
	case "bind", "unbind": // QUEUE|EXCHANGE EXCHANGE KEY
		return s.call(adminChannel, binding(c.Verb, isExchange(args[0]), first, second, args[2]))
	case "mirror":
		s.mirrored = true
		return s.setPolicy("", nil)
	case "policy": // QUEUE KEY=VALUE...
		return s.setPolicy(args[0], s.definition(c))
	case "publish": // QUEUE|EXCHANGE
		return s.use(cmp.Or(c.Options["channel"], publishChannel), func(client *client) error { return s.publish(client, c) })
	case "pause": // SECONDS
		time.Sleep(time.Duration(number(args[0])) * time.Second)
	case "drain":
		return s.drain()
	case "fault":
	default:
		return s.doOnChannel(c, args[0], args[1])
	}
	return nil
}

// doOnChannel runs a command whose first argument is a channel. A number selects one of its consumers or deliveries.
func (s *session) doOnChannel(c sequence.Command, name, argument string) error {
	switch c.Verb {
	case "qos":
		return s.call(name, &wire.BasicQos{PrefetchCount: uint16(number(argument)), Global: c.Bool("global")})
	case "close":
		return s.call(name, &wire.ChannelClose{Code: wire.ReplySuccess})
	case "recover":
		return s.use(name, func(client *client) error {
			client.held = nil
			_, _, err := client.call(&wire.BasicRecover{Requeue: true})
			return err
		})
	case "commit":
		return s.call(name, &wire.TxCommit{})
	case "rollback":
		return s.call(name, &wire.TxRollback{})
	case "get":
		_, err := s.get(name, argument, c.Bool("no-ack"))
		return err
	case "consume":
		return s.use(name, func(client *client) error { return s.consume(client, c, argument) })
	case "cancel":
		return s.use(name, func(client *client) error {
			if len(client.consumers) == 0 {
				return nil
			}
			i := number(argument) % len(client.consumers)
			tag := client.consumers[i]
			client.consumers = slices.Delete(client.consumers, i, i+1)
			_, _, err := client.call(&wire.BasicCancel{Tag: tag})
			return err
		})
	case "ack", "nack", "reject":
		return s.use(name, func(client *client) error { return s.settle(client, c, number(argument)) })
	}
	return fmt.Errorf("unknown command %q", c.Verb)
}

func number(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		panic(err)
	}
	return n
}

func isExchange(name string) bool { return strings.HasPrefix(name, "x") }

func binding(verb string, toExchange bool, destination, source, key string) wire.Method {
	switch {
	case toExchange && verb == "bind":
		return &wire.ExchangeBind{Destination: destination, Source: source, RoutingKey: key}
	case toExchange:
		return &wire.ExchangeUnbind{Destination: destination, Source: source, RoutingKey: key}
	case verb == "bind":
		return &wire.QueueBind{Queue: destination, Exchange: source, RoutingKey: key}
	}
	return &wire.QueueUnbind{Queue: destination, Exchange: source, RoutingKey: key}
}

// definition converts options to the keys of a policy. dead-letter=QUEUE stands for two keys.
func (s *session) definition(c sequence.Command) map[string]any {
	keys := map[string]any{}
	for name, text := range c.Options {
		if n, err := strconv.Atoi(text); err == nil {
			keys[name] = n
		} else if name == "dead-letter" {
			keys["dead-letter-exchange"], keys["dead-letter-routing-key"] = "", s.prefix+text
		} else if name != "auto-delete" && name != "type" {
			keys[name] = text
		}
	}
	return keys
}

func (s *session) arguments(c sequence.Command) wire.Table {
	table := wire.Table(nil).PutString("x-queue-type", cmp.Or(c.Options["type"], "classic"))
	for name, value := range s.definition(c) {
		if n, ok := value.(int); ok {
			table = table.PutInt("x-"+name, int64(n))
		} else if value == "true" {
			table = table.PutBool("x-"+name, true)
		} else {
			table = table.PutString("x-"+name, value.(string))
		}
	}
	return table
}

// policyDelay is how long a broker gets to apply a policy, which neither of them confirms.
const policyDelay = 300 * time.Millisecond

// setPolicy replaces or deletes the policy of a queue. An empty name stands for all queues without one.
func (s *session) setPolicy(queue string, definition map[string]any) error {
	defer time.Sleep(policyDelay)
	path := "policies/%2F/" + s.prefix + queue
	if s.mirrored {
		definition = maps.Collect(maps.All(definition))
		definition["ha-mode"], definition["ha-sync-mode"] = "all", "automatic"
	}
	if len(definition) > 0 {
		s.policies[path] = true
		body := map[string]any{"pattern": "^" + s.prefix + queue, "apply-to": "queues", "priority": len(queue), "definition": definition}
		return nodes.API(s.host, "PUT", "guest:guest", path, body, nil)
	} else if !s.policies[path] {
		return nil
	}
	delete(s.policies, path)
	return nodes.API(s.host, "DELETE", "guest:guest", path, nil, nil)
}

// publish sends count messages at once, and waits for their confirms.
func (s *session) publish(client *client, c sequence.Command) error {
	method := &wire.BasicPublish{RoutingKey: []byte(s.prefix + c.Args[0]), Mandatory: c.Bool("mandatory")}
	if isExchange(c.Args[0]) {
		method.Exchange, method.RoutingKey = method.RoutingKey, []byte(c.Options["key"])
	}
	fields := wire.Fields{Flags: wire.HasDeliveryMode, DeliveryMode: wire.Persistent}
	if c.Has("priority") {
		fields.Flags, fields.Priority = fields.Flags|wire.HasPriority, uint8(c.Int("priority", 0))
	}
	if c.Has("expiration") {
		fields.Flags, fields.Expiration = fields.Flags|wire.HasExpiration, []byte(c.Options["expiration"])
	}
	for range c.Int("count", 1) {
		s.messages++
		name := fmt.Sprint("m", s.messages)
		client.send(method)
		client.out = wire.AppendContent(client.out, 1, fields.Append(nil), []byte(name+strings.Repeat(".", c.Int("size", defaultSize)-len(name))), frameMax)
		if !c.Has("channel") {
			client.published++
			s.unconfirmed[client.published] = name
		}
	}
	for deadline := time.Now().Add(responseTimeout); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if err := client.roundTrip(); err != nil || len(s.unconfirmed) == 0 {
			return err
		}
	}
	return fmt.Errorf("no confirms for %v", s.unconfirmed)
}

func (s *session) consume(client *client, c sequence.Command, queue string) error {
	s.consumers++
	m := &wire.BasicConsume{Queue: s.prefix + queue, Tag: fmt.Sprintf("%s/%s%d", queue, c.Args[0], s.consumers), NoAck: c.Bool("no-ack"), Exclusive: c.Bool("exclusive")}
	if m.NoAck {
		m.Tag += "-auto"
	}
	if c.Has("priority") {
		m.Arguments = m.Arguments.PutInt32("x-priority", int32(c.Int("priority", 0)))
	}
	client.consumers = append(client.consumers, m.Tag)
	_, _, err := client.call(m)
	return err
}

func (s *session) get(name, queue string, noAck bool) (found bool, err error) {
	err = s.use(name, func(c *client) error {
		response, content, err := c.call(&wire.BasicGet{Queue: s.prefix + queue, NoAck: noAck})
		ok, _ := response.(*wire.BasicGetOk)
		if found = ok != nil; !found {
			return err
		}
		result := queue + "/get " + content.describe(ok.Redelivered)
		if !noAck {
			c.held = append(c.held, delivery{tag: ok.DeliveryTag, step: s.steps, result: result})
		}
		s.record("%s", result)
		return nil
	})
	return found, err
}

// settle settles the nth delivery. Timing decides how the deliveries of several consumers interleave, so it counts them
// by consumer within each step, and multiple extends to the end of that step.
func (s *session) settle(client *client, c sequence.Command, n int) error {
	if len(client.held) == 0 {
		return nil
	}
	slices.SortStableFunc(client.held, func(a, b delivery) int { return cmp.Or(a.step-b.step, cmp.Compare(a.consumer, b.consumer)) })
	chosen := client.held[n%len(client.held)]
	tag := chosen.tag
	for _, d := range client.held {
		if c.Bool("multiple") && d.step == chosen.step {
			tag = max(tag, d.tag)
		}
	}
	outcome := "rejected"
	if c.Verb == "ack" {
		outcome = "acknowledged"
	} else if c.Bool("requeue") {
		outcome = "requeued"
	}
	client.held = slices.DeleteFunc(client.held, func(d delivery) bool {
		settled := d.tag == tag || c.Bool("multiple") && d.tag < tag
		if settled {
			s.notes = append(s.notes, sequence.NotePrefix+outcome+" "+d.result)
		}
		return settled
	})
	client.send(map[string]wire.Method{
		"ack":    &wire.BasicAck{DeliveryTag: tag, Multiple: c.Bool("multiple")},
		"nack":   &wire.BasicNack{DeliveryTag: tag, Multiple: c.Bool("multiple"), Requeue: c.Bool("requeue")},
		"reject": &wire.BasicReject{DeliveryTag: tag, Requeue: c.Bool("requeue")},
	}[c.Verb])
	return client.roundTrip()
}

// drain reads all ready messages with a consumer, because some queues refuse basic.get.
func (s *session) drain() error {
	for _, queue := range slices.Sorted(maps.Keys(s.queues)) {
		if err := s.doOnChannel(sequence.Parse("consume drain no-ack=true"), "drain", queue); err != nil {
			return err
		}
	}
	return nil
}

// Results returns the events in their order for each consumer, and the state of each queue.
func (s *session) Results() ([]string, error) {
	for previous := []string(nil); ; {
		for _, name := range slices.Sorted(maps.Keys(s.clients)) {
			if c := s.clients[name]; c.opened && name != adminChannel && name != publishChannel {
				if err := s.use(name, (*client).roundTrip); err != nil {
					return nil, err
				}
			}
		}
		states, err := s.queueStates()
		if err != nil {
			return nil, err
		}
		results := slices.SortedStableFunc(slices.Values(s.events), func(a, b string) int {
			if strings.HasPrefix(a, "refused ") && strings.HasPrefix(b, "refused ") { // confirms can arrive in any order
				return cmp.Or(len(a)-len(b), cmp.Compare(a, b))
			}
			return cmp.Compare(a[:strings.Index(a, " ")], b[:strings.Index(b, " ")])
		})
		if results = append(results, "queues"+states); slices.Equal(results, previous) {
			return append(results, s.notes...), nil
		}
		previous = results
	}
}

// queueStates returns the number of ready messages of each queue, and for a classic queue also of its consumers.
// RabbitMQ's quorum queues count every channel that has messages as a consumer.
func (s *session) queueStates() (states string, err error) {
	for _, queue := range slices.Sorted(maps.Keys(s.queues)) {
		err = errors.Join(err, s.use(adminChannel, func(c *client) error {
			response, _, err := c.call(&wire.QueueDeclare{Queue: s.prefix + queue, Passive: true})
			var closed *closedError
			if errors.As(err, &closed) && closed.code == wire.NotFound {
				delete(s.queues, queue)
				return nil
			} else if err != nil {
				return err
			}
			ok := response.(*wire.QueueDeclareOk)
			if states += fmt.Sprintf(" %s=%d", queue, ok.Messages); s.queues[queue] == "classic" {
				states += fmt.Sprint("/", ok.Consumers)
			}
			return nil
		}))
	}
	return states, err
}

// Close ignores errors, because the objects of other sessions have other names.
func (s *session) Close() {
	for queue := range s.queues {
		_ = s.call(adminChannel, &wire.QueueDelete{Queue: s.prefix + queue})
	}
	for exchange := range s.exchanges {
		_ = s.call(adminChannel, &wire.ExchangeDelete{Exchange: exchange})
	}
	for path := range s.policies {
		_ = nodes.API(s.host, "DELETE", "guest:guest", path, nil, nil)
	}
	for _, c := range s.clients {
		c.out = wire.AppendMethod(c.out, 0, &wire.ConnectionClose{Code: wire.ReplySuccess})
		_, _, _ = c.response()
		c.conn.Close()
	}
}
