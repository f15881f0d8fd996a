package topology

import (
	"bytes"
	"cmp"
	"encoding/json"
	"math"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/pcre"
)

// Policy is a rule for all queues of a virtual host whose names match a pattern.
// Of those that match, the one with the highest priority is in force.
type Policy struct {
	VHost      string           `json:"-"`
	Name       string           `json:"-"`
	Pattern    string           `json:"pattern"`
	ApplyTo    string           `json:"apply-to"` // queues, classic_queues, quorum_queues, streams, all
	Priority   int              `json:"priority"`
	Definition PolicyDefinition `json:"definition"`

	pattern *pcre.Regexp
}

// The kinds of queue, as x-queue-type names them.
const (
	Classic = "classic"
	Quorum  = "quorum"
	Stream  = "stream"
)

const nodeNamePrefix = "trine@node"

// NodeName is a node's name as clients see it.
func NodeName(n core.NodeID) string { return nodeNamePrefix + strconv.Itoa(int(n)) }

func textOf(args wire.Table, name string) (string, bool) {
	v, ok := args.Get(name)
	b, _ := v.Text()
	return string(b), ok
}

// Effective is what arguments and the policy in force say together.
type Effective struct {
	PolicyDefinition
	user, operator *Policy // nil: none matches
	version        int     // of the cluster
	replicas       int     // the cluster's default
	mqtt           bool    // the queue belongs to MQTT subscriptions
}

func (p *policies) effective(vhost, queue string, l Label) *Effective {
	e := &Effective{user: strongest(p.list, vhost, queue, l.Kind),
		operator: strongest(p.operators, vhost, queue, l.Kind), version: p.version, replicas: p.replicas, mqtt: IsMQTTQueue(queue)}
	if e.user != nil {
		e.PolicyDefinition = e.user.Definition
	}
	if e.operator != nil {
		e.cap(&e.operator.Definition)
	}
	return e
}

// kind is the kind in force.
func (e *Effective) kind(l Label) string {
	if !l.Exclusive && l.Kind != Stream && (e.TrineKind == Classic || e.TrineKind == Quorum) {
		return e.TrineKind
	}
	return l.Kind
}

// quorumCopies is how many copies a quorum queue has where nobody says.
const quorumCopies = 3

// copiesMax is what the core takes.
const copiesMax = 7

// Copies says how a queue is replicated, and where it begins.
func (e *Effective) Copies(l Label) (core.Policy, []core.NodeID) {
	home := []core.NodeID{l.Node}
	if l.Kind == Stream {
		return e.streamPolicy(l), home
	}
	if e.kind(l) == Quorum {
		n := int(l.Arguments.Int("x-quorum-initial-group-size", int64(cmp.Or(l.Size, quorumCopies))))
		n = int(max(int64(n), l.Arguments.Int("x-quorum-target-group-size", 0), first(e.TargetSize, 0)))
		if e.TrineCopies > 0 {
			n = e.TrineCopies
		}
		return e.majority(n), home
	}
	if n := e.classicReplicas(l); n > 0 {
		return e.majority(n), home
	}
	flush := core.FlushLazy
	if l.Durable {
		flush = core.FlushEach
	}
	if l.Exclusive {
		return core.Single(flush), home
	}
	n := 1
	switch e.HaMode {
	case "all":
		n = copiesMax
	case "exactly":
		_ = json.Unmarshal(e.HaParams, &n)
	case "nodes":
		if at := e.haNodes(); len(at) > 0 {
			home, n = at, len(at)
		} else { // an imported policy names RabbitMQ's nodes: keep at least the number of replicas
			n = len(e.haNames())
		}
	}
	if n = min(n, copiesMax); n <= 1 {
		return core.Single(flush), home
	}
	p := core.Mirror(n, flush).WithMinZones(e.TrineMinZones)
	if e.HaPromote == "always" {
		p.Election = core.ElectAny
	}
	return p, home
}

// haNames returns ha-params if it is a list of names.
func (e *Effective) haNames() (names []string) {
	if json.Unmarshal(e.HaParams, &names) != nil {
		return nil
	}
	return names
}

// haNodes reads the nodes that ha-params names: by their names here, or by number.
func (e *Effective) haNodes() []core.NodeID {
	var at []core.NodeID
	for _, n := range e.haNames() {
		id, _ := strconv.Atoi(strings.TrimPrefix(n, nodeNamePrefix))
		if id >= 1 && id <= 999 && n == NodeName(core.NodeID(id)) {
			at = append(at, core.NodeID(id))
		}
	}
	return at
}

// DeadLetter says where a queue's dead letters go: QueueSettings.ForwardTo.
type DeadLetter struct {
	Exchange string  `json:"exchange"`
	Key      *string `json:"key,omitempty"`     // nil: the message's own
	Refused  bool    `json:"refused,omitempty"` // so does what the queue refuses at its limit
}

// DeadLetterOf reads where a stream's dead letters go; false: nowhere.
func DeadLetterOf(s *core.Stream) (d DeadLetter, ok bool) {
	ok = s.Queue != nil && json.Unmarshal(s.Queue.ForwardTo, &d) == nil
	return d, ok
}

// DeadLetter is like DeadLetterOf, but normally need not decode the settings.
func (v *View) DeadLetter(s *core.Stream) (DeadLetter, bool) {
	vhost, name, _ := CutName(s.Name, StreamPrefix)
	q := v.Queue(vhost, name)
	if q != nil && q.deadLetter != nil && s.Queue != nil && bytes.Equal(q.Stream.Queue.ForwardTo, s.Queue.ForwardTo) {
		return *q.deadLetter, true
	}
	return DeadLetterOf(s)
}

// deliveryLimit is the default for quorum queues. Unlike a limit that a user has set, it drops no message.
const deliveryLimit = 20

// least gives the smaller of two limits, of which either may be absent.
func least(arg int64, policy *int64) int64 {
	switch {
	case policy == nil:
		return arg
	case arg < 0:
		return *policy
	}
	return min(arg, *policy)
}

// limitOf gives a limit of which -1 stands for none as the core takes it, which is told by 0
// that there is none.
func limitOf(n int64) int64 {
	switch {
	case n < 0:
		return 0
	case n == 0:
		return core.LimitNothing
	}
	return n
}

// deliveryLimit gives the least that is said, or what holds where nobody says.
func (e *Effective) deliveryLimit(args wire.Table) int64 {
	if _, ok := args.Get("x-delivery-limit"); !ok && e.DeliveryLimit != nil {
		return *e.DeliveryLimit
	}
	return stricter(args.Int("x-delivery-limit", deliveryLimit), e.DeliveryLimit)
}

// stricter returns the lower of two delivery limits, where negative or nil means unlimited.
func stricter(limit int64, other *int64) int64 {
	if other != nil && *other < 0 {
		return limit
	}
	return least(limit, other)
}

// Settings are the rules of a queue's machine.
func (e *Effective) Settings(l Label) core.QueueSettings {
	a := l.Arguments
	s := core.QueueSettings{TTLMs: least(a.Int("x-message-ttl", -1), e.MessageTTL),
		LengthMax: limitOf(e.maxLength(l)),
		BytesMax:  limitOf(least(a.Int("x-max-length-bytes", -1), e.MaxBytes)),
		IdleMs:    max(least(a.Int("x-expires", -1), e.Expires), 0), DropHead: true,
		DeliveryLimit: -1, AutoDelete: l.AutoDelete,
		SingleActive: a.Bool("x-single-active-consumer")}
	overflow := a.Text("x-overflow")
	if e.Overflow != nil && (overflow == "" || e.kind(l) == Quorum) {
		overflow = *e.Overflow
	}
	if overflow == "reject-publish" || overflow == "reject-publish-dlx" {
		s.DropHead = false
	}
	if e.kind(l) == Quorum {
		s.DeliveryLimit = int32(min(max(e.deliveryLimit(a), -1), math.MaxInt32))
		s.QueueOptions = e.quorumOptions(a)
		_, declared := a.Get("x-delivery-limit")
		s.SetAside = !declared && e.DeliveryLimit == nil && e.version >= core.SafeDefaultsVersion
	} else {
		s.Priorities = uint8(a.Int("x-max-priority", 0))
	}
	var dead DeadLetter
	exchange, set := textOf(a, "x-dead-letter-exchange")
	if !set && e.DeadExchange != nil {
		exchange, set = *e.DeadExchange, true
	}
	dead.Exchange, dead.Refused = exchange, overflow == "reject-publish-dlx"
	if key, ok := textOf(a, "x-dead-letter-routing-key"); ok {
		dead.Key = &key
	} else if e.DeadKey != nil {
		dead.Key = e.DeadKey
	}
	if set {
		var err error
		s.ForwardTo, err = json.Marshal(dead)
		core.Assert(err == nil, "failed to encode policy data: %v", err)
		strategy, declared := textOf(a, "x-dead-letter-strategy")
		if !declared && e.DeadStrategy != nil {
			strategy = *e.DeadStrategy
		}
		s.ForwardRetry = strategy == "at-least-once" && !s.DropHead
	}
	return s
}

// Effective gives what is in force for a queue.
func (v *View) Effective(vhost, queue string, l Label) *Effective {
	p := v.currentPolicies()
	return p.effective(vhost, queue, l)
}

// currentPolicies returns an immutable snapshot, so that the caller can match names without the lock, for which an
// event loop may be waiting.
func (v *View) currentPolicies() policies {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.policies
}

// stepsPerComparison converts the cost of patterns to that of the reconciler's comparisons.
const stepsPerComparison = 1000

// MatchingCost implements reconcile.Options.ExtraCost.
func (v *View) MatchingCost(s *core.Stream) int {
	vhost, name, ok := CutName(s.Name, StreamPrefix)
	if !ok {
		return 0
	}
	current, steps := v.currentPolicies(), 0
	for _, list := range [][]*Policy{current.list, current.operators} {
		for _, p := range list {
			if p.VHost == vhost {
				steps += p.pattern.Cost(name)
			}
		}
	}
	return steps / stepsPerComparison
}

func sameSettings(a, b core.QueueSettings) bool {
	same := string(a.ForwardTo) == string(b.ForwardTo)
	a.ForwardTo, b.ForwardTo = nil, nil
	return same && a.TTLMs == b.TTLMs && a.Priorities == b.Priorities && a.LengthMax == b.LengthMax &&
		a.BytesMax == b.BytesMax && a.DropHead == b.DropHead && a.DeliveryLimit == b.DeliveryLimit &&
		a.SingleActive == b.SingleActive && a.IdleMs == b.IdleMs && a.AutoDelete == b.AutoDelete &&
		a.ForwardRetry == b.ForwardRetry && a.ReturnToBack == b.ReturnToBack && a.QueueOptions == b.QueueOptions
}
