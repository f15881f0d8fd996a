package management

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/util/background"
)

// queueAPI has the handlers for queues.
type queueAPI struct{ *Server }

func (s queueAPI) routes() []route {
	return []route{
		{"GET", "queues", managers, false, s.queues},
		{"GET", "queues/detailed", managers, false, s.queues},
		{"GET", "queues/*", managers, true, s.queues},
		{"GET", "queues/*/*", managers, true, s.queue},
		{"PUT", "queues/*/*", managers, true, put(s.Server, s.putQueue)},
		{"DELETE", "queues/*/*", managers, true, change(s.Server, s.removeQueue)},
		{"DELETE", "queues/*/*/contents", managers, true, change(s.Server, s.purgeQueue)},
		{"POST", "queues/*/*/actions", administrators, true, change(s.Server, s.queueAction)},
		{"GET", "users/*/queues", managers, false, s.queuesOfUser},
	}
}

// early are the keys of a queue that cost nothing to know.
var early = []string{"name", "vhost", "type", "durable", "auto_delete", "exclusive", "arguments",
	"node", "state", "policy", "operator_policy", "effective_policy_definition", "leader", "members",
	"online", "slave_nodes", "synchronised_slave_nodes"}

// basic is a queue as the catalog has it.
func (s queueAPI) basic(q *topology.QueueInfo, seen *forecast.Outlook) object {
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

// known are the queues that a request is about, and their counts once filled.
type known struct {
	s       *Server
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

func (s queueAPI) queues(c *call) (any, error) {
	host := c.arg(1)
	if host == "detailed" && len(c.path) == 2 && !s.f.View().HasHost(host) {
		host = ""
	}
	return s.listQueues(c, host, func(*topology.QueueInfo) bool { return true })
}

// queuesOfUser lists the queues that a user has created.
func (s queueAPI) queuesOfUser(c *call) (any, error) {
	return s.listQueues(c, "", func(q *topology.QueueInfo) bool { return q.Creator == c.arg(1) })
}

func (s queueAPI) listQueues(c *call, host string, include func(*topology.QueueInfo) bool) (any, error) {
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
	all = c.withPolicy(all)
	if c.URL.Query().Get("disable_stats") == "true" {
		return l.reply(all, early, k.totals)
	}
	return l.reply(all, early, k.fill)
}

func (s queueAPI) listed(c *call, queues []topology.QueueInfo, include func(*topology.QueueInfo) bool) (*known, []object, error) {
	k := &known{s: s.Server, c: c, streams: map[string]*core.Stream{}, single: map[core.StreamID]bool{}}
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
	k.infos = k.s.ops.Inspect(k.c.Context(), ask, slowQueueWait)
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
			queueAPI{k.s}.counts(o, id, &i, k.single[id], k.lengths)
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
func (s queueAPI) counts(o object, id core.StreamID, i *core.QueueInfo, single bool, want span) {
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

func (s queueAPI) queue(c *call) (any, error) {
	var found []topology.QueueInfo
	if q := s.f.View().Queue(c.arg(1), c.arg(2)); q != nil && !q.Reply {
		found = append(found, s.f.View().Describe(q))
	}
	k, all, err := s.listed(c, found, func(*topology.QueueInfo) bool { return true })
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, apijson.ErrNotFound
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
func (s queueAPI) detail(c *call, o object) {
	o["consumer_details"] = slices.DeleteFunc(connectionAPI(s).allConsumers(c, c.arg(2)), func(cs object) bool {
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

func (s queueAPI) putQueue(c *call, query putQuery) (*operations.Op, error) {
	o, err := c.body()
	if err != nil {
		return nil, err
	}
	q, err := operations.DecodeQueue(c.arg(1), c.arg(2), o)
	if err != nil {
		return nil, err
	}
	if old := s.f.View().Queue(q.VHost, q.Name); old != nil && query.Mode == operations.Alter {
		keep(o, "durable", &q.Durable, old.Durable)
		keep(o, "auto_delete", &q.AutoDelete, old.AutoDelete)
		keep(o, "arguments", &q.Arguments, old.Arguments)
	}
	return operations.DeclareQueueOn(c.Context(), c.session, query.Mode, q, apijson.Text(o, "node"))
}

type deleteQueueQuery struct {
	IfEmpty  bool `query:"if-empty"`
	IfUnused bool `query:"if-unused"`
}

func (s queueAPI) removeQueue(c *call, q deleteQueueQuery) (*operations.Op, error) {
	return operations.DeleteQueue(c.Context(), c.session, c.arg(1), model.QueueDeletion{Name: c.arg(2), IfUnused: q.IfUnused, IfEmpty: q.IfEmpty})
}

func (s queueAPI) purgeQueue(c *call, _ noQuery) (*operations.Op, error) {
	op, err := operations.PurgeQueue(c.Context(), c.session, operations.Queue{VHost: c.arg(1), Name: c.arg(2)})
	if err != nil {
		return nil, err
	}
	return &operations.Op{Steps: op.Steps}, nil
}

// queueAction has nothing to do, because mirrors synchronize automatically.
func (s queueAPI) queueAction(c *call, _ noQuery) (*operations.Op, error) {
	if s.f.View().Queue(c.arg(1), c.arg(2)) == nil {
		return nil, apijson.NotFound("queue_not_found")
	}
	b, err := c.body("action")
	if err != nil {
		return nil, err
	}
	if action := apijson.Text(b, "action"); action != "sync" && action != "cancel_sync" {
		return nil, apijson.Bad([]string{"unknown", action}).Explain(core.Invalid, "unknown action %q (use sync or cancel_sync)", action)
	}
	return new(operations.Op), nil
}
