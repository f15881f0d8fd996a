package management

import (
	"context"
	"slices"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/background"
)

// queueRoutes are the paths of this file.
var queueRoutes = []route{
	{"GET", "queues", managers, false, (*server).queues},
	{"GET", "queues/detailed", managers, false, (*server).queues},
	{"GET", "queues/*", managers, true, (*server).queues},
	{"GET", "queues/*/*", managers, true, (*server).queue},
	{"PUT", "queues/*/*", managers, true, (*server).putQueue},
	{"DELETE", "queues/*/*", managers, true, (*server).removeQueue},
	{"DELETE", "queues/*/*/contents", managers, true, (*server).purgeQueue},
	{"POST", "queues/*/*/actions", administrators, true, (*server).queueAction},
	{"GET", "users/*/queues", managers, false, (*server).queuesOfUser},
}

// early are the keys of a queue that cost nothing to know.
var early = []string{"name", "vhost", "type", "durable", "auto_delete", "exclusive", "arguments",
	"node", "state", "policy", "operator_policy", "effective_policy_definition", "leader", "members",
	"online", "slave_nodes", "synchronised_slave_nodes"}

// basic is a queue as the catalog has it.
func (s *server) basic(q *topology.QueueInfo, seen *forecast.Outlook) object {
	kind := q.Kind
	if kind == "mirrored" {
		kind = topology.Classic
	}
	o := object{"name": q.Name, "vhost": q.VHost, "type": kind, "durable": q.Durable,
		"exclusive": q.Exclusive, "auto_delete": q.AutoDelete, "arguments": q.Arguments,
		"node": topology.NodeName(q.Stream.Leader), "state": stateOf(q.Stream, seen),
		"effective_policy_definition": q.Definition,
		"trine_kind":                  q.Kind, "trine_stream": q.Stream.Name}
	leader := o["node"]
	if q.Stream.Leader == 0 { // rabbitmqadmin rejects the whole list if a node is null
		leader, o["leader"], o["node"] = nil, nil, topology.NodeName(homeNode(q.Stream))
	}
	if q.Policy != "" {
		o["policy"] = q.Policy
	}
	if q.Operator != "" {
		o["operator_policy"] = q.Operator
	}
	members, online, slaves, synced := []string{}, []string{}, []string{}, []string{}
	for _, m := range q.Stream.Members {
		name := topology.NodeName(m.Node)
		members = append(members, name)
		if seen.Alive(m.Disk) {
			online = append(online, name)
		}
		if m.Node != q.Stream.Leader {
			slaves = append(slaves, name)
			if m.InSync && seen.Alive(m.Disk) {
				synced = append(synced, name)
			}
		}
	}
	if q.Kind == topology.Classic {
		return o
	}
	o["leader"], o["members"], o["online"] = leader, members, online
	if q.Kind == "mirrored" {
		o["slave_nodes"], o["synchronised_slave_nodes"] = slaves, synced
	}
	return o
}

// homeNode returns the node that a queue without a leader waits for, or else its preferred leader.
func homeNode(s *core.Stream) core.NodeID {
	if s.Home == 0 && len(s.Members) > 0 {
		return s.Members[0].Node
	}
	return s.Home
}

// stateOf says how a queue is, in RabbitMQ's words.
func stateOf(s *core.Stream, seen *forecast.Outlook) string {
	switch is := seen.Service(s); {
	case is == forecast.Stopped && s.Policy.Raft():
		return "minority"
	case is == forecast.ReadOnly && s.Policy.MinZones > 1 && !seen.OutOfSpace(s): // RabbitMQ has no such state
		return "read_only"
	case is != forecast.Serving && !(is == forecast.ReadOnly && seen.OutOfSpace(s)): // a disk alarm leaves queues running
		return "down"
	case s.Changing:
		return "syncing"
	}
	return "running"
}

// outlook judges queues by the nodes as they are now.
func (s *server) outlook() *forecast.Outlook {
	return forecast.NewOutlook(s.f.Core().Cluster().Nodes())
}

// known are the queues that a request is about, and their counts once filled.
type known struct {
	s       *server
	c       *call
	streams map[string]*core.Stream // by virtual host, 0, name
	single  map[core.StreamID]bool  // one active consumer at a time
	infos   map[core.StreamID]core.QueueInfo
	rates   span
	lengths span
}

func keyOf(o object) string {
	host, _ := o["vhost"].(string)
	name, _ := o["name"].(string)
	return host + "\x00" + name
}

func (s *server) queues(c *call) (any, error) {
	host := c.arg(1)
	if host == "detailed" && len(c.path) == 2 && !s.f.View().HasHost(host) {
		host = ""
	}
	return s.listQueues(c, host, func(*topology.QueueInfo) bool { return true })
}

// queuesOfUser lists the queues that a user has created.
func (s *server) queuesOfUser(c *call) (any, error) {
	return s.listQueues(c, "", func(q *topology.QueueInfo) bool { return q.Creator == c.arg(1) })
}

func (s *server) listQueues(c *call, host string, include func(*topology.QueueInfo) bool) (any, error) {
	l, err := c.paged()
	if err != nil {
		return nil, err
	}
	k, all, err := s.listed(c, s.f.View().Queues(host), func(q *topology.QueueInfo) bool {
		return include(q) && (host != "" || s.sees(c, q.VHost))
	})
	if err != nil {
		return nil, err
	}
	if c.URL.Query().Get("disable_stats") == "true" {
		return l.reply(all, early, k.totals)
	}
	return l.reply(all, early, k.fill)
}

func (s *server) listed(c *call, queues []topology.QueueInfo, include func(*topology.QueueInfo) bool) (*known, []object, error) {
	k := &known{s: s, c: c, streams: map[string]*core.Stream{}, single: map[core.StreamID]bool{}}
	var err error
	if k.rates, err = c.span("msg_rates"); err != nil {
		return nil, nil, err
	}
	if k.lengths, err = c.span("lengths"); err != nil {
		return nil, nil, err
	}
	all, seen := []object{}, s.outlook()
	for _, q := range background.All(queues) {
		if !include(&q) {
			continue
		}
		o := s.basic(&q, seen)
		k.streams[keyOf(o)] = q.Stream
		if r := q.Stream.Queue; r != nil {
			k.single[q.Stream.ID] = r.SingleActive
			if q.Kind == topology.Quorum {
				o["delivery_limit"] = deliveryLimit(r.DeliveryLimit)
				o["single_active_consumer_tag"] = nil
			}
		}
		all = append(all, o)
	}
	return k, all, nil
}

// totals fills in how many messages there are, where no more is wanted.
func (k *known) totals(all []object) {
	if k.c.URL.Query().Get("enable_queue_totals") != "true" {
		return
	}
	k.inspect(all)
	for _, o := range background.All(all) {
		if i, ok := k.infos[k.streams[keyOf(o)].ID]; ok {
			o["messages"], o["messages_ready"] = i.Messages(), i.Ready
			o["messages_unacknowledged"] = i.Lent
		}
	}
}

func (k *known) inspect(all []object) {
	var ask []*core.Stream
	for _, o := range background.All(all) {
		if o["state"] != "down" && o["state"] != "minority" { // nobody would answer
			ask = append(ask, k.streams[keyOf(o)])
		}
	}
	k.infos = k.s.inspectAll(k.c, ask, slowQueueWait)
}

// fill adds what queues know and what passed through them.
func (k *known) fill(all []object) {
	k.inspect(all)
	stats := statSums{}
	for _, p := range k.s.gather(k.c, "queues") {
		for name, st := range p.Queues {
			stats.add(name, st)
		}
	}
	k.countReaders(all)
	for _, o := range background.All(all) {
		key := keyOf(o)
		id := k.streams[key].ID
		if i, ok := k.infos[id]; ok {
			k.s.counts(o, id, &i, k.single[id], k.lengths)
		}
		stats[key].addMessageStats(o, k.rates, published, deliveries)
	}
}

// What a queue costs its leader's memory: an estimate of what is at rest, of a
// consumer and of a message that is lent.
const (
	queueBytes    = 4 << 10
	consumerBytes = 512
	lentBytes     = 128
)

// counts adds what a queue says of itself.
func (s *server) counts(o object, id core.StreamID, i *core.QueueInfo, single bool, want span) {
	o["messages_ready"], o["messages_unacknowledged"] = i.Ready, i.Lent
	o["messages"], o["consumers"] = i.Messages(), len(i.Consumers)
	if o["type"] == topology.Quorum || i.Delayed > 0 {
		o["messages_delayed"] = i.Delayed
	}
	if o["type"] == topology.Quorum || i.Forwarding > 0 {
		o["messages_dlx"], o["message_bytes_dlx"] = i.Forwarding, i.ForwardingBytes
	}
	o["message_bytes_ready"], o["message_bytes"] = i.Bytes, i.Bytes+i.ForwardingBytes
	o["memory"] = queueBytes + int64(len(i.Consumers))*consumerBytes + i.Lent*lentBytes
	o["messages_persistent"] = 0
	if o["durable"] == true {
		o["messages_persistent"] = i.Messages()
	}
	capacity := 0.0
	for _, c := range i.Consumers {
		if c.Active && c.Credit != 0 { // negative: no prefetch limit
			capacity = 1 // somebody could take more
		}
		if c.Active && single {
			o["single_active_consumer_tag"] = c.Tag
		}
	}
	o["consumer_capacity"], o["consumer_utilisation"] = capacity, capacity
	samples := s.lengths.take(id, front.Time(s.f.Core().Cluster()), i)
	o["messages_details"] = lengthDetails(samples, want, slices.Concat(lengthOf[0], lengthOf[1]))
	o["messages_ready_details"] = lengthDetails(samples, want, lengthOf[0])
	o["messages_unacknowledged_details"] = lengthDetails(samples, want, lengthOf[1])
}

// deliveryLimit shows a limit as RabbitMQ does.
func deliveryLimit(n int32) any {
	if n < 0 {
		return "unlimited"
	}
	return n
}

func (s *server) queue(c *call) (any, error) {
	var found []topology.QueueInfo
	if q := s.f.View().Queue(c.arg(1), c.arg(2)); q != nil && !q.Reply {
		found = append(found, s.f.View().Describe(q))
	}
	k, all, err := s.listed(c, found, func(*topology.QueueInfo) bool { return true })
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, errNone
	}
	o := all[0]
	if c.URL.Query().Get("disable_stats") == "true" {
		k.totals(all)
	} else {
		k.fill(all)
		s.detail(c, o)
	}
	l, err := c.paged()
	if err != nil {
		return nil, err
	}
	if l.columns != nil {
		o = only(o, l.columns)
	}
	return o, nil
}

// detail adds who consumes from a queue.
func (s *server) detail(c *call, o object) {
	o["consumer_details"] = slices.DeleteFunc(s.allConsumers(c), func(cs object) bool {
		return dotted(cs, "queue.name") != o["name"] || dotted(cs, "queue.vhost") != o["vhost"]
	})
	o["incoming"], o["deliveries"] = []object{}, []object{}
	if _, ok := o["single_active_consumer_tag"]; !ok {
		o["single_active_consumer_tag"] = nil
	}
	o["exclusive_consumer_tag"] = nil
	for _, cs := range o["consumer_details"].([]object) {
		if cs["exclusive"] == true {
			o["exclusive_consumer_tag"] = cs["consumer_tag"]
		}
	}
}

// putQueue declares a queue: 201 where it is new, 204 where it was there.
func (s *server) putQueue(c *call) (any, error) {
	b, err := c.body()
	if err != nil {
		return nil, err
	}
	args, err := table(b["arguments"])
	if err != nil {
		return nil, err
	}
	if len(c.arg(2)) > wire.ShortMax {
		return nil, bad("queue name is too long")
	}
	there := s.f.View().Queue(c.arg(1), c.arg(2)) != nil
	err = s.direct(c, &wire.QueueDeclare{Queue: c.arg(2), Durable: flag(b, "durable"),
		AutoDelete: flag(b, "auto_delete"), Arguments: args})
	if q := s.f.View().Queue(c.arg(1), c.arg(2)); err == nil && !there && q != nil {
		err = s.place(c, q.Stream, text(b, "node"))
	}
	return putResult(there, err)
}

// place makes the named node the leader of a new queue. Names of other clusters' nodes, which scripts written
// for RabbitMQ send, leave the queue where it is.
func (s *server) place(c *call, q *core.Stream, node string) error {
	n := s.nodeNamed(node)
	if n == nil || n.Node == q.Leader {
		return nil
	}
	to := []core.NodeID{n.Node}
	for _, m := range q.Members {
		if m.Node != n.Node && len(to) < len(q.Members) {
			to = append(to, m.Node)
		}
	}
	// Listing the followers too would fix their nodes, and exclude the queue from automatic repair. Without the
	// policy, a shorter list would lower the replication factor.
	return s.update(c, func(tx *front.Tx) error {
		if current := tx.Stream(q.Name); current != nil && current.ID == q.ID {
			tx.Alter(q, core.Alteration{Policy: &current.Policy, At: to[:min(len(to), max(1, len(q.At)))]})
		}
		return nil
	})
}

// direct carries out one method for the user.
func (s *server) direct(c *call, m wire.Method) error {
	d := amqp091.OpenLocal(s.f, c.Principal, c.arg(1), c.info())
	defer d.Close()
	ctx, cancel := context.WithTimeout(c.Context(), answerMax)
	defer cancel()
	_, err := d.Call(ctx, m)
	return fromBroker(err)
}

func (s *server) removeQueue(c *call) (any, error) {
	if s.f.View().Queue(c.arg(1), c.arg(2)) == nil {
		return nil, errNone
	}
	q := c.URL.Query()
	return nil, s.direct(c, &wire.QueueDelete{Queue: c.arg(2), IfUnused: q.Get("if-unused") == "true",
		IfEmpty: q.Get("if-empty") == "true"})
}

func (s *server) purgeQueue(c *call) (any, error) {
	if s.f.View().Queue(c.arg(1), c.arg(2)) == nil {
		return nil, errNone
	}
	return nil, s.direct(c, &wire.QueuePurge{Queue: c.arg(2)})
}

// queueAction refuses: mirrors fill by themselves, so that sync and cancel_sync have
// nothing to do, as in RabbitMQ since it has no mirrors.
func (s *server) queueAction(c *call) (any, error) {
	if s.f.View().Queue(c.arg(1), c.arg(2)) == nil {
		return nil, notFound("queue_not_found")
	}
	b, err := c.body("action")
	if err != nil {
		return nil, err
	}
	switch a := text(b, "action"); a {
	case "sync", "cancel_sync":
		return nil, nil
	default:
		return nil, bad([]string{"unknown", a})
	}
}
