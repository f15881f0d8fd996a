package monitor

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/messages"
)

// Detail is all that is shown of one object.
type Detail struct {
	Object
	Why        string         `json:"why,omitempty"`
	Copies     []Copy         `json:"copies,omitempty"` // where it has one partition
	Parts      []Partition    `json:"partition_list"`
	Consuming  []Consumer     `json:"consumer_list,omitempty"`
	Reading    []Reader       `json:"group_list"`
	Settings   map[string]any `json:"settings"`
	OldestMs   *int64         `json:"oldest_ms,omitempty"` // how old the first message is
	History    []Moment       `json:"history"`
	SharedWith []string       `json:"shared_with"` // protocol/name

	StoredOffsets []StoredOffset `json:"stored_offsets,omitempty"`
}

// Partition is one of an object's streams. First and End are from where to where it can be read.
type Partition struct {
	Partition int          `json:"partition"`
	Name      string       `json:"name,omitempty"` // RocketMQ's: the broker and its queue
	Stream    string       `json:"stream"`
	Leader    core.NodeID  `json:"leader,omitempty"`
	First     *core.Offset `json:"first,omitempty"`
	End       *core.Offset `json:"end,omitempty"`
	Bytes     *int64       `json:"bytes,omitempty"`
	Copies    []Copy       `json:"copies"`
	Tier      *Tier        `json:"tier,omitempty"`
}

// Copy is one copy of a stream.
type Copy struct {
	Node     core.NodeID  `json:"node"`
	Leads    bool         `json:"leads"`
	State    string       `json:"state"`               // in_sync, behind or dead
	Behind   *core.Offset `json:"behind,omitempty"`    // messages that it lacks
	BehindMs *int64       `json:"behind_ms,omitempty"` // since it last had everything
	Damage   string       `json:"damage,omitempty"`
	Partial  bool         `json:"partial,omitempty"` // see core.Stream.Partial
}

// Consumer is one of a queue's.
type Consumer struct {
	Tag      string      `json:"tag"`
	Node     core.NodeID `json:"node"`
	Active   bool        `json:"active"`
	Unacked  int64       `json:"unacked"`
	Free     *int32      `json:"free,omitempty"` // how many more it would take; nil: any number
	Priority int32       `json:"priority,omitempty"`
	Client   string      `json:"client,omitempty"`  // the name that its connection has
	Address  string      `json:"address,omitempty"` // the client's host:port
	User     string      `json:"user,omitempty"`
}

// Reader is a group that reads a topic.
type Reader struct {
	Name        string `json:"name"`
	Lag         *int64 `json:"lag,omitempty"`
	LagMs       *int64 `json:"lag_ms,omitempty"`
	MemberCount int    `json:"member_count"`
}

// Ref identifies a queue or topic in a query string or a request body.
type Ref struct {
	Protocol sharing.Protocol `query:"protocol" json:"protocol" required:"true" enum:"amqp,kafka,rocketmq" protocols:"true"`
	VHost    string           `query:"vhost" json:"vhost,omitempty" doc:"the virtual host of a queue (default /)"`
	Name     string           `query:"name" json:"name" required:"true"`
}

// Get finds an object that the viewer may see. It also finds a shared topic under its name in another protocol.
func (s *Survey) Get(ctx context.Context, v *Viewer, ref Ref) (*Object, error) {
	p, vhost, name := ref.Protocol, ref.VHost, ref.Name
	if p.HasVHosts() && vhost == "" {
		vhost = "/"
	}
	all, err := s.Objects(ctx)
	if err != nil {
		return nil, err
	}
	if v.Sees(p, vhost, name) {
		if i, found := find(all, p, vhost, name); found {
			return all[i], nil
		}
		if o, err := s.sharedObject(ctx, Object{Protocol: p, VHost: vhost, Name: name}); o != nil || err != nil {
			return o, err
		}
	}
	return nil, &core.Error{Op: "find queue or topic", Name: name, Kind: core.NotExist}
}

// find looks in a list that is in order.
func find(all []*Object, p sharing.Protocol, vhost, name string) (int, bool) {
	return slices.BinarySearchFunc(all, &Object{Protocol: p, VHost: vhost, Name: name}, byName)
}

// Bytes gives how much a stream's leader has on disk; nil: it does not say.
func (s *Survey) Bytes(ctx context.Context, id core.StreamID) *int64 {
	of, _, err := s.figures.Get(ctx)
	if err != nil || of.of[id] == nil {
		return nil
	}
	return &of.of[id].Bytes
}

// Describe gives what is known of an object but for its copies. queues: see Queues; nil: nobody
// says how much is delivered again.
func (s *Survey) Describe(ctx context.Context, o *Object, queues Queues) *Detail {
	d := &Detail{Object: *o, Parts: []Partition{}, Reading: []Reader{}, SharedWith: []string{}, Settings: settingsOf(s.Parts(o))}
	var wait sync.WaitGroup
	wait.Go(func() { d.History = s.history(ctx, o) }) // all are waited for below
	wait.Go(func() { d.Reading = s.readingOf(ctx, o) })
	wait.Go(func() { d.StoredOffsets = s.storedOffsets(ctx, o) })
	wait.Go(func() {
		// The console repeats this request every few seconds, so it must not download objects or wait for the bucket.
		if len(s.Parts(o)) > 64 || o.Promise.unavailable() || o.Tier != nil && o.Tier.RemoteOnlyBytes > 0 {
			return
		}
		b, err := s.Messages.Browse(ctx, s.Target(o), messages.Want{Partition: -1, From: "first", Max: 1})
		if err == nil && len(b.Items) > 0 && b.Items[0].At > 0 {
			old := max(0, front.Time(s.core.Cluster()).UnixMilli()-b.Items[0].At)
			d.OldestMs = &old
		}
	})
	if e := s.evidence(ctx, &d.Object, queues); e != nil {
		clients := s.consuming(ctx, len(e.consumers))
		for i := range e.consumers {
			c := &e.consumers[i]
			one := Consumer{Tag: c.Tag, Node: c.Node, Active: c.Active, Unacked: c.Lent, Priority: c.Priority}
			if c.Credit >= 0 {
				one.Free = &c.Credit
			}
			if x := clients[place{c.Node, c.ID}]; x != nil {
				one.Client, one.Address, one.User = x.Name, x.Address, x.User
			}
			d.Consuming = append(d.Consuming, one)
		}
		d.Why = e.why()
	} else {
		d.Why = o.outage()
	}
	wait.Wait()
	return d
}

// place names a consumer by its connection's node.
type place struct {
	node core.NodeID
	id   core.ConsumerID
}

// consuming gives the clients of all consumers, if there are any to be found.
func (s *Survey) consuming(ctx context.Context, wanted int) map[place]*Client {
	all := map[place]*Client{}
	if wanted == 0 {
		return all
	}
	clients, err := s.Clients(ctx)
	if err != nil {
		return all
	}
	for i := range clients.Items {
		for _, r := range clients.Items[i].Reads {
			all[place{clients.Items[i].Node, r.ConsumerID}] = &clients.Items[i]
		}
	}
	return all
}

// evidence asks a queue how it is now, and why. nil: it is none.
func (s *Survey) evidence(ctx context.Context, o *Object, queues Queues) *evidence {
	if o.Kind != "queue" {
		return nil
	}
	e := &evidence{Object: o, settled: o.settled}
	parts := s.Parts(o)
	if o.Promise.unavailable() || len(parts) != 1 {
		return e
	}
	ctx, cancel := context.WithTimeout(ctx, inspectMax)
	defer cancel()
	i, err := front.Await(ctx, func(done func(core.QueueInfo, error)) { s.core.Queue().Inspect(parts[0].ID, done) })
	if e.known = err == nil; e.known {
		n := len(i.Consumers)
		o.Waiting, o.Unacked, o.Bytes, o.Consumers = &i.Ready, &i.Lent, &i.Bytes, &n
		o.Backlog = o.Waiting
		o.Delayed, o.DeadLetters, e.consumers = i.Delayed, i.Forwarding, i.Consumers
	}
	if queues != nil && o.Protocol.HasVHosts() && e.settled >= few {
		e.redelivered = queues.Redelivered(ctx, o.VHost, o.Name)
	}
	return e
}

// inspectMax is how long a queue is waited for.
const inspectMax = time.Second

// readingOf gives the groups that read a topic.
func (s *Survey) readingOf(ctx context.Context, o *Object) []Reader {
	all := []Reader{}
	if o.Kind == "queue" {
		return all
	}
	groups, err := s.Groups(ctx)
	if err != nil {
		return all
	}
	for i := range groups.Items {
		g := &groups.Items[i]
		if g.Protocol != o.Protocol || !slices.Contains(g.Topics, o.Name) {
			continue
		}
		r := Reader{Name: g.Name, MemberCount: g.MemberCount}
		for k := range g.Partitions {
			p := &g.Partitions[k]
			if p.Topic != o.Name || p.Lag == nil {
				continue
			}
			r.Lag = sumKnown(r.Lag, p.Lag)
			if p.LagMs != nil && (r.LagMs == nil || *p.LagMs > *r.LagMs) {
				r.LagMs = p.LagMs
			}
		}
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b Reader) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// history adds what the nodes remember that lead its streams.
func (s *Survey) history(ctx context.Context, o *Object) []Moment {
	q := url.Values{"of": {ofHistory}, "protocol": {string(o.Protocol)}, "vhost": {o.VHost}, "name": {o.Name}}
	parts, _ := Gather[[]Moment](ctx, s.core.Cluster(), s.nodes, PartPath+"?"+q.Encode())
	reports := map[core.NodeID][]Moment{s.core.Self().Node: s.ownHistory(o)}
	for _, p := range parts {
		reports[p.Node] = p.V
	}
	now := front.Time(s.core.Cluster())
	return total(s.historyOf(o).merge(reports, now), reports, now)
}

// ownHistory gives what this node remembers of an object's streams.
func (s *Survey) ownHistory(o *Object) []Moment {
	var all [][]Moment
	for _, st := range s.Parts(o) {
		if ms := s.sampler.history(st.ID); len(ms) > 0 {
			all = append(all, ms)
		}
		if st.Queue != nil {
			continue
		}
		if ms := s.sampler.deliveryHistory(st.ID); len(ms) > 0 { // also of what another node leads
			all = append(all, ms)
		}
	}
	return sum(all, latest(all, front.Time(s.core.Cluster())))
}

// settingsOf says how an object is kept: what is not set is left out.
func settingsOf(parts []*core.Stream) map[string]any {
	all := map[string]any{}
	if len(parts) == 0 {
		return all
	}
	d := &parts[0].Definition
	all["mode"], all["copies"], all["flush"] = sharing.ModeOf(parts[0]), d.Policy.Copies, "lazy"
	if !slices.ContainsFunc(parts, func(s *core.Stream) bool { return s.Policy.Flush != core.FlushEach }) {
		all["flush"] = "each"
	}
	set := func(name string, n int64) {
		if n > 0 {
			all[name] = n
		}
	}
	set("min_in_sync", int64(d.Policy.MinInSync))
	set("min_zones", int64(d.Policy.MinZones))
	set("retention_ms", d.Keep.MsMax)
	set("retention_bytes", d.Keep.BytesMax)
	if d.Keep.Tier.Upload {
		all["tiered"] = true
		set("local_retention_ms", d.Keep.Tier.LocalMs)
		set("local_retention_bytes", d.Keep.Tier.LocalBytes)
	}
	if d.Keep.Compact {
		all["compacted"] = true
	}
	q := d.Queue
	if q == nil {
		return all
	}
	set("message_ttl_ms", q.TTLMs)
	set("length_max", q.LengthMax)
	set("bytes_max", q.BytesMax)
	set("expires_ms", q.IdleMs)
	set("delivery_limit", int64(q.DeliveryLimit))
	set("retry_delay_min_ms", q.Retry.MinMs)
	set("retry_delay_max_ms", q.Retry.MaxMs)
	set("priorities", int64(q.Priorities))
	for name, is := range map[string]bool{"dead_letters": q.ForwardTo != nil, "single_active_consumer": q.SingleActive,
		"auto_delete": q.AutoDelete, "strict_priorities": q.StrictPriorities} {
		if is {
			all[name] = true
		}
	}
	return all
}
