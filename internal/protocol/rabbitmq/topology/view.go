package topology

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/wire"
)

// View is what the catalog says of this front end's things, compiled for routing.
// It is written on the node's loop and read by every connection.
type View struct {
	Here    core.NodeID // this node; set before anything is watched, as what follows
	Locator string      // where queues begin of which nobody says it
	Log     *slog.Logger

	revision atomic.Uint64
	inForce  atomic.Pointer[policies] // see ApplyRules

	mu       sync.RWMutex // guards all below
	vhosts   map[string]*vhost
	policies policies
	settings settings

	mqttExchange string // see SetMQTTExchange

	nextChange chan struct{} // nil unless a caller of Changed waits
}

type vhost struct {
	name      string
	exchanges map[string]*Exchange
	queues    map[string]*Queue
	bindings  map[string]*Binding   // by the document's key
	bySource  route.Lists[*Binding] // by the source's name
	byQueue   route.Lists[*Binding] // by the destination's name
	byTarget  route.Lists[*Binding] // the same, of exchanges
	stores    map[string]*Queue     // by the stream's name
	owned     owned
	labels    labelCache
	replies   int // queues with Label.Reply
	deletions int // of queues; see appendQueues

	byFingerprint route.Lists[*Binding] // those with several arguments; see BindingDoc.fingerprint

	declared      bool // clients may open it
	doc           HostDoc
	limits        map[string]int
	limitRevision core.Revision
}

// Exchange is one exchange. All but out and parts is immutable.
type Exchange struct {
	ExchangeDoc
	Name     string
	Kind     route.Kind    // of its type; where it delays, of the type that it delays for
	Delays   bool          // it is of the type x-delayed-message
	Revision core.Revision // of its document: its identity; 0: predeclared
	Tally    *Tally        // what passes through it on this node
	out      route.Bindings[*Binding]
	Shared   *sharing.View // nil: it is AMQP's own
	parts    []*Queue      // of a super stream, which is another protocol's; guarded by View.mu

	eventsOnly bool // it routes only the broker's events, so that no binding or dead letter can forge one
}

// ExchangeDoc is an exchange's document.
type ExchangeDoc struct {
	Type       string     `json:"type"`
	Durable    bool       `json:"durable,omitempty"`
	AutoDelete bool       `json:"auto_delete,omitempty"`
	Internal   bool       `json:"internal,omitempty"`
	Arguments  wire.Table `json:"arguments,omitempty"`
}

// Queue is one queue. Another definition makes another Queue; the Tally goes on while
// it is the same stream.
type Queue struct {
	Label
	VHost  string
	Name   string
	Stream *core.Stream
	Store  StoreKind     // not 0: it is no queue, but what an exchange of that name keeps
	Tally  *Tally        // what this node's connections do with it
	Shared *sharing.View // nil: it is AMQP's own

	rules      *ruleCache  // nil if policies do not apply
	deadLetter *DeadLetter // the decoded Stream.Queue.ForwardTo, or nil
}

// Homeless says that the catalog knows nobody who leads the queue, and that nobody
// else may: its only copy is on a node that is not there.
func (q *Queue) Homeless() bool {
	s := q.Stream
	return s.Leader == 0 && s.Policy.Copies == 1 && s.Policy.Election == core.ElectNone
}

// Transient reports whether the queue ends when its node restarts.
func (q *Queue) Transient() bool { return q.Stream.Queue != nil && !q.Durable }

// Refuses says whether the queue refuses the newest at a limit.
func (q *Queue) Refuses() bool {
	s := q.Stream.Queue
	return s != nil && !s.DropHead && (s.LengthMax != 0 || s.BytesMax != 0)
}

// Label is how a queue was declared: the stream's labels.
type Label struct {
	Durable    bool        `json:"durable,omitempty"`
	Exclusive  bool        `json:"exclusive,omitempty"`
	AutoDelete bool        `json:"auto_delete,omitempty"`
	Arguments  wire.Table  `json:"arguments,omitempty"`
	Kind       string      `json:"kind"` // classic, quorum, stream: as first declared
	Reply      bool        `json:"reply,omitempty"`
	Node       core.NodeID `json:"node,omitempty"`    // where it was declared
	Creator    string      `json:"creator,omitempty"` // the user who declared it
	Size       int         `json:"size,omitempty"`    // the node's default number of replicas for a quorum queue, if one was set

	// Relay marks the queue that feeds a node's MQTT subscribers with QoS 0. Publishers do not wait for it. It also has
	// Reply set, which hides it and exempts it from policies.
	Relay bool `json:"relay,omitempty"`
}

// Binding is one binding. It is in its source's out while both its ends are those
// that it was made for.
type Binding struct {
	BindingDoc
	document string
	revision core.Revision
	queue    *Queue // where it leads, once linked: one of the two
	exchange *Exchange
	filter   string // see exactFilter
	linked   bool
}

// BindingDoc is a binding's document.
type BindingDoc struct {
	Source         string        `json:"source"`
	Destination    string        `json:"destination"`
	ToQueue        bool          `json:"to_queue,omitempty"`
	Key            string        `json:"key"`
	Arguments      wire.Table    `json:"arguments,omitempty"`
	SourceRevision core.Revision `json:"source_revision,omitempty"`
	Stream         core.StreamID `json:"stream,omitempty"`
	DestRevision   core.Revision `json:"dest_revision,omitempty"`
	Order          int64         `json:"order,omitempty"` // of a binding that a link has copied; see byAge
}

// NewView gives a view of nothing but the virtual host / and what every one has.
func NewView() *View {
	v := &View{Log: slog.Default(), vhosts: map[string]*vhost{}, mqttExchange: "amq.topic"}
	v.inForce.Store(&policies{})
	h := v.host(FirstHost)
	h.declared, h.doc = true, firstHostDoc
	return v
}

// predeclared are the exchanges that every virtual host has.
var predeclared = []struct{ name, typ string }{
	{"", "direct"}, {"amq.direct", "direct"}, {"amq.fanout", "fanout"}, {"amq.topic", "topic"},
	{"amq.headers", "headers"}, {"amq.match", "headers"},
	{"amq.rabbitmq.trace", "topic"},
}

func newVHost(name string) *vhost {
	h := &vhost{name: name, exchanges: map[string]*Exchange{}, queues: map[string]*Queue{},
		bindings: map[string]*Binding{}, bySource: route.Lists[*Binding]{},
		byQueue: route.Lists[*Binding]{}, byTarget: route.Lists[*Binding]{},
		stores: map[string]*Queue{}, owned: owned{}, byFingerprint: route.Lists[*Binding]{}}
	for _, p := range predeclared {
		x := &Exchange{Name: p.name, Kind: route.KindOf(p.typ), Tally: &Tally{}}
		x.Type, x.Durable, x.Internal = p.typ, true, p.name == "amq.rabbitmq.trace"
		x.out.Kind = x.Kind
		h.exchanges[p.name] = x
	}
	return h
}

// host gives a virtual host, making what a stream or document shows to exist.
func (v *View) host(name string) *vhost {
	h := v.vhosts[name]
	if h == nil {
		h = newVHost(name)
		v.vhosts[name] = h
	}
	return h
}

// HasHost says whether clients may open a virtual host.
func (v *View) HasHost(name string) bool {
	v.mu.RLock()
	defer v.mu.RUnlock()
	h := v.vhosts[name]
	return h != nil && h.declared
}

// Queue gives a queue, or nil.
func (v *View) Queue(vhost, name string) *Queue {
	v.mu.RLock()
	defer v.mu.RUnlock()
	if h := v.vhosts[vhost]; h != nil {
		return h.queues[name]
	}
	return nil
}

// Current returns the current version of a queue or store, or nil if it was deleted.
func (v *View) Current(saved *Queue) *Queue {
	q := v.Queue(saved.VHost, saved.Name)
	if saved.Store != 0 {
		q = v.Store(saved.Store, saved.VHost, saved.Name)
	}
	if q == nil || q.Stream.ID != saved.Stream.ID {
		return nil
	}
	return q
}

// Exchange gives an exchange, or nil.
func (v *View) Exchange(vhost, name string) *Exchange {
	v.mu.RLock()
	defer v.mu.RUnlock()
	if h := v.vhosts[vhost]; h != nil {
		return h.exchanges[name]
	}
	return nil
}

// ReadExchange is like Exchange, and makes a transaction depend on the result unless tx is nil.
func (v *View) ReadExchange(tx *front.Tx, vhost, name string) *Exchange {
	x := v.Exchange(vhost, name)
	if tx != nil && (x == nil || !x.Predefined()) {
		tx.Depend(ExchangeKey(vhost, name))
	}
	return x
}

// ReadQueue is like Queue, and makes a transaction depend on the queue's existence unless tx is nil.
func (v *View) ReadQueue(tx *front.Tx, vhost, name string) *Queue {
	q := v.Queue(vhost, name)
	if tx != nil && q != nil {
		tx.StreamID(q.Stream.Name)
	}
	return q
}

// Predefined reports whether x exists in every virtual host, and can be neither deleted nor replaced.
func (x *Exchange) Predefined() bool { return x.Revision == 0 && x.parts == nil }

func (h *vhost) setExchange(name string, d core.Document, here core.NodeID) {
	if old := h.exchanges[name]; old != nil {
		if old.Revision == 0 && (old.parts == nil || d.Value == nil) || old.Revision == d.Revision && d.Value != nil {
			return
		}
		h.dropExchange(name)
	}
	if d.Value == nil {
		return
	}
	x := &Exchange{Name: name, Revision: d.Revision, Tally: &Tally{}}
	if decodeExchange(d.Value, &x.ExchangeDoc) != nil || !x.compile(here) {
		return // of a newer version
	}
	h.putExchange(x)
}

func (h *vhost) putExchange(x *Exchange) {
	h.exchanges[x.Name] = x
	h.linkAll(h.bySource[x.Name].Items)
	h.linkAll(h.byTarget[x.Name].Items)
}

func (h *vhost) dropExchange(name string) {
	h.unlinkAll(h.bySource[name].Items)
	h.unlinkAll(h.byTarget[name].Items)
	delete(h.exchanges, name)
}

func (h *vhost) setBinding(d core.Document) {
	if old := h.bindings[d.Key]; old != nil {
		if old.revision == d.Revision && d.Value != nil {
			return
		}
		h.unlink(old)
		delete(h.bindings, d.Key)
		h.bySource.Remove(old.Source, old)
		h.destinations(old).Remove(old.Destination, old)
		if key, ok := old.fingerprint(); ok {
			h.byFingerprint.Remove(key, old)
		}
	}
	b := &Binding{document: d.Key, revision: d.Revision}
	if d.Value == nil || decodeBinding(d.Value, &b.BindingDoc) != nil {
		return
	}
	b.filter = b.exactFilter()
	h.bindings[d.Key] = b
	h.bySource.Add(b.Source, b)
	h.destinations(b).Add(b.Destination, b)
	if key, ok := b.fingerprint(); ok {
		h.byFingerprint.Add(key, b)
	}
	h.link(b)
}

func (h *vhost) destinations(b *Binding) route.Lists[*Binding] {
	if b.ToQueue {
		return h.byQueue
	}
	return h.byTarget
}

// link puts a binding to use where both its ends are there.
func (h *vhost) link(b *Binding) {
	x := h.exchanges[b.Source]
	if b.linked || x == nil || x.Revision != b.SourceRevision {
		return
	}
	if b.ToQueue {
		if b.queue = h.queues[b.Destination]; b.queue == nil || b.queue.Stream.ID != b.Stream {
			return
		}
	} else {
		b.exchange = h.exchanges[b.Destination]
		if b.exchange == nil || b.exchange.Revision != b.DestRevision {
			return
		}
	}
	b.linked = true
	x.out.Add(b.Key, b.Arguments, b)
}

func (h *vhost) unlink(b *Binding) {
	if !b.linked {
		return
	}
	b.linked, b.queue, b.exchange = false, nil, nil
	if x := h.exchanges[b.Source]; x != nil {
		x.out.Remove(b.Key, b.Arguments, b)
	}
}

func (h *vhost) linkAll(bs []*Binding) {
	for _, b := range bs {
		h.link(b)
	}
}

func (h *vhost) unlinkAll(bs []*Binding) {
	for _, b := range bs {
		h.unlink(b)
	}
}

func (h *vhost) setQueue(name string, s *core.Stream, p *atomic.Pointer[policies]) {
	old := h.queues[name]
	if old != nil && old.Stream.ID == s.ID && old.Stream.Revision > s.Revision {
		return
	}
	h.putQueue(h.queueOf(name, s, p))
}

// queueOf gives the queue that a stream is.
func (h *vhost) queueOf(name string, s *core.Stream, p *atomic.Pointer[policies]) *Queue {
	if old := h.queues[name]; old != nil && old.Shared == nil && old.Stream.ID == s.ID && old.Stream.Queue == s.Queue &&
		bytes.Equal(old.Stream.Labels, s.Labels) { // as in a failover, which changes many queues
		q := *old
		q.Stream = s
		return &q
	}
	q := &Queue{VHost: h.name, Name: name, Stream: s, Tally: &Tally{}, Label: h.labels.decode(s.Labels)}
	q.rules = &ruleCache{inForce: p}
	if s.Queue != nil && len(s.Queue.ForwardTo) > 0 {
		if d, ok := DeadLetterOf(s); ok {
			q.deadLetter = &d
		}
	}
	return q
}

// putQueue puts a queue in place of what has its name, with the bindings that are its.
func (h *vhost) putQueue(q *Queue) {
	if old := h.queues[q.Name]; old != nil && old.Stream.ID == q.Stream.ID {
		q.Tally = old.Tally
	} else {
		q.Tally = &Tally{}
	}
	h.owned.remove(h.queues[q.Name])
	h.owned.add(q)
	h.countReply(h.queues[q.Name], -1)
	h.countReply(q, 1)
	h.queues[q.Name] = q
	for _, b := range h.byQueue[q.Name].Items {
		if b.linked && b.Stream == q.Stream.ID {
			b.queue = q
			continue
		}
		h.unlink(b)
		h.link(b)
	}
}

// Revision counts changes: a route that was kept is good while it stays.
func (v *View) Revision() uint64 { return v.revision.Load() }

// Documents takes changes of documents, and says whether policies are among them, and
// which virtual hosts went by them.
func (v *View) Documents(ds []core.Document) (policies bool, gone []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, d := range ds {
		if vhost, name, ok := CutName(d.Key, exchangePrefix); ok {
			v.host(vhost).setExchange(name, d, v.Here)
			v.pruneHost(vhost)
		} else if vhost, _, ok := CutName(d.Key, bindingPrefix); ok {
			v.host(vhost).setBinding(d)
			v.pruneHost(vhost)
		} else if vhost, name, ok := CutName(d.Key, policyPrefix); ok {
			v.policies.list = setIn(v.policies.list, vhost, name, d)
			policies = true
		} else if vhost, name, ok := CutName(d.Key, operatorPrefix); ok {
			v.policies.operators = setIn(v.policies.operators, vhost, name, d)
			policies = true
		} else if vhost, name, ok := CutName(d.Key, settingPrefix); ok {
			v.settings.set(vhost, name, d)
		} else if name, ok := strings.CutPrefix(d.Key, globalPrefix); ok {
			v.settings.setGlobal(name, d)
		} else if name, limits, ok := hostOf(d); ok && limits {
			v.setLimits(name, d)
			v.pruneHost(name)
		} else if ok && v.setHost(name, d) {
			gone = append(gone, name)
			v.pruneHost(name)
		}
	}
	v.advance()
	return policies, gone
}

// StreamChanged takes a change of a stream. known says that the queue was there
// before, as the same stream.
func (v *View) StreamChanged(s *core.Stream, gone bool) (known bool) {
	if kind, _, _ := storeOf(s.Name); kind != 0 {
		v.storeChanged(s, gone)
		return false
	}
	host, name, ok := CutName(s.Name, StreamPrefix)
	if !ok {
		return false
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	h := v.host(host)
	old := h.queues[name]
	known = old != nil && old.Stream.ID == s.ID
	switch {
	case !gone:
		h.setQueue(name, s, &v.inForce)
	case known:
		h.dropQueue(name)
	}
	v.pruneHost(host)
	v.advance()
	return known
}

// Saw gives the queue of a stream that the core answered with. Where it is not among those that are
// there, it has been removed since, and does not come back by this.
func (v *View) Saw(s *core.Stream) *Queue {
	host, name, _ := CutName(s.Name, StreamPrefix)
	v.mu.Lock()
	defer v.mu.Unlock()
	h := v.host(host)
	v.pruneHost(host)
	if q := h.queues[name]; q != nil && q.Stream.ID >= s.ID {
		return q
	}
	return h.queueOf(name, s, &v.inForce)
}
