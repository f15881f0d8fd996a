package topology

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/util/pcre"
)

// PolicyDefinition is what a policy says; nil fields say nothing.
type PolicyDefinition struct {
	HaMode        string          `json:"ha-mode,omitempty"`
	HaParams      json.RawMessage `json:"ha-params,omitempty"` // a number, or names of nodes
	HaPromote     string          `json:"ha-promote-on-failure,omitempty"`
	HaSync        string          `json:"ha-sync-mode,omitempty"` // accepted: copies are always filled
	MessageTTL    *int64          `json:"message-ttl,omitempty"`
	Expires       *int64          `json:"expires,omitempty"`
	MaxLength     *int64          `json:"max-length,omitempty"`
	MaxBytes      *int64          `json:"max-length-bytes,omitempty"`
	Overflow      *string         `json:"overflow,omitempty"`
	DeadExchange  *string         `json:"dead-letter-exchange,omitempty"`
	DeadKey       *string         `json:"dead-letter-routing-key,omitempty"`
	DeadStrategy  *string         `json:"dead-letter-strategy,omitempty"`
	DeliveryLimit *int64          `json:"delivery-limit,omitempty"`
	LeaderLocator string          `json:"queue-leader-locator,omitempty"`
	MasterLocator string          `json:"queue-master-locator,omitempty"`
	MaxAge        *string         `json:"max-age,omitempty"` // of streams, with the two that follow
	SegmentBytes  *int64          `json:"stream-max-segment-size-bytes,omitempty"`
	ClusterSize   *int64          `json:"initial-cluster-size,omitempty"`
	TargetSize    *int64          `json:"target-group-size,omitempty"` // minimum number of a quorum queue's replicas
	TrineKind     string          `json:"trine-kind,omitempty"`        // classic or quorum: the kind in force
	TrineCopies   int             `json:"trine-copies,omitempty"`      // of a quorum queue
	TrineMinZones int             `json:"trine-min-zones,omitempty"`   // zones that must have a message before it is confirmed
	Alternate     *string         `json:"alternate-exchange,omitempty"`
	AckTimeout    *int64          `json:"consumer-timeout,omitempty"`

	RetryType           *string `json:"delayed-retry-type,omitempty"`
	RetryMin            *int64  `json:"delayed-retry-min,omitempty"`
	RetryMax            *int64  `json:"delayed-retry-max,omitempty"`
	DisconnectedTimeout *int64  `json:"consumer-disconnected-timeout,omitempty"`

	RemoteStorage any     `json:"remote-storage,omitempty"` // of streams: true, false or DeleteRemote
	LocalMaxAge   *string `json:"local-max-age,omitempty"`
	LocalMaxBytes *int64  `json:"local-max-length-bytes,omitempty"`

	Given map[string]any `json:"-"` // all that was said, as it was said
}

type plainDefinition PolicyDefinition

// policyNumberMax is the largest number that is stored in a policy. As a float64, math.MaxInt64 is rounded up, which
// would make the stored policy unreadable. The margin allows nodes of any release to add a TTL to a date.
const policyNumberMax = 9e18

// MarshalJSON gives what was said.
func (d PolicyDefinition) MarshalJSON() ([]byte, error) {
	if d.Given != nil {
		return json.Marshal(d.Given)
	}
	return json.Marshal(plainDefinition(d))
}

// UnmarshalJSON reads what is said, and keeps what is not known too.
func (d *PolicyDefinition) UnmarshalJSON(b []byte) error {
	if err := json.Unmarshal(b, (*plainDefinition)(d)); err != nil {
		return err
	}
	if err := json.Unmarshal(b, &d.Given); err != nil {
		return err
	}
	for key, value := range d.Given {
		if n, ok := value.(float64); ok {
			d.Given[key] = min(n, policyNumberMax)
		}
	}
	return nil
}

// caps says how what an operator allows bounds what a policy says.
var caps = map[string]bool{"message-ttl": true, "expires": true, "max-length": true,
	"max-length-bytes": true, "max-in-memory-length": true, "max-in-memory-bytes": true,
	"delivery-limit": true, "delayed-retry-min": true, "delayed-retry-max": true}

// cap bounds a policy by an operator's: numbers to the smaller, the rest by the
// operator's word.
func (d *PolicyDefinition) cap(o *PolicyDefinition) {
	for _, n := range []struct{ to, by **int64 }{{&d.MessageTTL, &o.MessageTTL},
		{&d.Expires, &o.Expires}, {&d.MaxLength, &o.MaxLength}, {&d.MaxBytes, &o.MaxBytes},
		{&d.RetryMin, &o.RetryMin}, {&d.RetryMax, &o.RetryMax}} {
		if *n.by != nil && (*n.to == nil || **n.by < **n.to) {
			*n.to = *n.by
		}
	}
	if o.DeliveryLimit != nil {
		limit := stricter(*o.DeliveryLimit, d.DeliveryLimit)
		d.DeliveryLimit = &limit
	}
	if o.TargetSize != nil && (d.TargetSize == nil || *o.TargetSize > *d.TargetSize) {
		d.TargetSize = o.TargetSize
	}
	if o.Overflow != nil {
		d.Overflow = o.Overflow
	}
	d.RetryType = cmp.Or(o.RetryType, d.RetryType)
}

// Definition gives what the policies in force say together, as they say it.
func (e *Effective) Definition() map[string]any {
	all := map[string]any{}
	if e.user != nil {
		maps.Copy(all, e.user.Definition.Given)
	}
	if e.operator == nil {
		return all
	}
	for key, v := range e.operator.Definition.Given {
		mine, ok1 := all[key].(float64)
		theirs, ok2 := v.(float64)
		switch {
		case !ok1 || !ok2:
		case key == "target-group-size", caps[key] && min(mine, theirs) < 0: // negative means unlimited
			v = max(mine, theirs)
		case caps[key]:
			v = min(mine, theirs)
		}
		all[key] = v
	}
	return all
}

// policies are all policies, the strongest first.
type policies struct {
	list      []*Policy // of those who use the broker
	operators []*Policy // of those who run it: they bound the others
	version   int       // of the cluster
	replicas  int       // the cluster's default
}

func setIn(list []*Policy, vhost, name string, d core.Document) []*Policy {
	list = slices.DeleteFunc(slices.Clone(list),
		func(o *Policy) bool { return o.VHost == vhost && o.Name == name })
	if d.Value == nil {
		return list
	}
	n := &Policy{VHost: vhost, Name: name}
	if json.Unmarshal(d.Value, n) != nil {
		return list
	}
	var err error
	n.pattern, err = pcre.CompileStored(n.Pattern)
	if err != nil {
		return list // refused by SetPolicy
	}
	at, _ := slices.BinarySearchFunc(list, n, func(a, b *Policy) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.Name, b.Name), -1)
	})
	return slices.Insert(list, at, n)
}

// exchanges stands for the kind of what is no queue.
const exchanges = "exchange"

// strongest gives the policy in force for a queue of a kind, or for an exchange.
func strongest(list []*Policy, vhost, name, kind string) *Policy {
	for _, p := range list {
		if p.matches(vhost, name, kind) {
			return p
		}
	}
	return nil
}

func (p *Policy) matches(vhost, name, kind string) bool {
	fits := p.ApplyTo == "" || p.ApplyTo == "all"
	switch kind {
	case exchanges:
		fits = fits || p.ApplyTo == "exchanges"
	case Stream:
		fits = fits || p.ApplyTo == "queues" || p.ApplyTo == "streams"
	default:
		fits = fits || p.ApplyTo == "queues" || p.ApplyTo == kind+"_queues"
	}
	return fits && p.VHost == vhost && p.pattern.MatchString(name)
}

// SetPolicy puts a policy, for the queues that are there and those to come.
func SetPolicy(c front.Cluster, tx *front.Tx, p Policy) error {
	if _, err := pcre.Compile(p.Pattern); err != nil {
		return &core.Error{Op: "set policy", Name: p.Name, Kind: core.Invalid,
			Detail: "the pattern is not a valid regular expression", Err: err}
	}
	if problem := p.minZonesProblem(c); problem != "" {
		return &core.Error{Op: "set policy", Name: p.Name, Kind: core.Invalid, Detail: "trine-min-zones: " + problem}
	}
	return putPolicy(tx, "set policy", PolicyKey(p.VHost, p.Name), p)
}

// SetOperatorPolicy puts a policy that bounds the others.
func SetOperatorPolicy(tx *front.Tx, p Policy) error {
	return putPolicy(tx, "set operator policy", OperatorKey(p.VHost, p.Name), p)
}

func putPolicy(tx *front.Tx, op, key string, p Policy) error {
	value, err := json.Marshal(p)
	if err != nil {
		return &core.Error{Op: op, Name: p.Name, Kind: core.Invalid, Err: err}
	}
	tx.Overwrite(core.Change{Key: key, Value: value})
	return nil
}
