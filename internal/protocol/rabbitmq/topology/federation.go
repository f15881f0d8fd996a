package topology

import (
	"encoding/json"
	"slices"

	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/topickey"
	"trine/internal/protocol/rabbitmq/wire"
)

// storedExchange is the format of an exchange's document. An x-federation-upstream exchange is stored as a marked
// fanout exchange, because earlier releases ignore exchanges of unknown types and would drop their messages. They
// forward too many messages instead, and the downstream's link filters those.
type storedExchange struct {
	ExchangeDoc
	FederationUpstream bool `json:"federation_upstream,omitempty"`
}

func encodeExchange(doc ExchangeDoc) ([]byte, error) {
	stored := storedExchange{ExchangeDoc: doc}
	if doc.Type == route.FederationUpstreamType {
		stored.Type, stored.FederationUpstream = "fanout", true
	}
	return json.Marshal(stored)
}

func decodeExchange(value []byte, doc *ExchangeDoc) error {
	var stored storedExchange
	err := json.Unmarshal(value, &stored)
	if *doc = stored.ExchangeDoc; stored.FederationUpstream {
		doc.Type = route.FederationUpstreamType
	}
	return err
}

// The policy keys that select the upstreams of a federated exchange or queue.
const (
	UpstreamKey        = "federation-upstream"
	UpstreamSetKey     = "federation-upstream-set"
	UpstreamPatternKey = "federation-upstream-pattern"
)

// FederationKeys lists those keys. A policy may have one of them.
var FederationKeys = []string{UpstreamKey, UpstreamSetKey, UpstreamPatternKey}

// PurposeArgument marks the queues and exchanges that federation links declare on their upstream.
const PurposeArgument = "x-internal-purpose"

// Federated is an exchange or a queue whose policy selects upstreams.
type Federated struct {
	Name       string
	Queue      *Queue // nil for an exchange
	Key, Value string // one of FederationKeys, and its value in the policy
}

// federation returns the policy's federation key and its value, or empty strings.
func (p *Policy) federation() (key, value string) {
	if p == nil {
		return "", ""
	}
	for _, key := range FederationKeys {
		if value, ok := p.Definition.Given[key].(string); ok {
			return key, value
		}
	}
	return "", ""
}

// Federated returns the federated exchanges and queues of a virtual host, in no particular order.
func (v *View) Federated(vhost string) (all []Federated) {
	list := v.currentPolicies().list
	federates := func(p *Policy) bool { key, _ := p.federation(); return p.VHost == vhost && key != "" }
	if !slices.ContainsFunc(list, federates) {
		return nil
	}
	for _, f := range v.federationCandidates(vhost) {
		kind := exchanges
		if f.Queue != nil {
			kind = f.Queue.Kind
		}
		f.Key, f.Value = strongest(list, vhost, f.Name, kind).federation()
		if f.Key != "" {
			all = append(all, f)
		}
	}
	return all
}

// federationCandidates returns the exchanges and queues that a policy can federate.
func (v *View) federationCandidates(vhost string) (all []Federated) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	h := v.vhosts[vhost]
	if h == nil || !h.declared {
		return nil
	}
	all = make([]Federated, 0, len(h.exchanges)+len(h.queues))
	for name, x := range h.exchanges {
		if name != "" && !x.Internal && x.Shared == nil && x.Kind != route.FederationUpstream {
			all = append(all, Federated{Name: name})
		}
	}
	for name, q := range h.queues {
		_, internal := q.Arguments.Get(PurposeArgument)
		if !internal && !q.Reply && q.Shared == nil && q.Kind != Stream {
			all = append(all, Federated{Name: name, Queue: q})
		}
	}
	return all
}

// BindingRule is what a binding matches, regardless of its destination.
type BindingRule struct {
	Key       string
	Arguments wire.Table
}

// BindingRules returns the rules that an upstream needs for the bindings from an exchange.
func (v *View) BindingRules(vhost, exchange string) []BindingRule {
	v.mu.RLock()
	defer v.mu.RUnlock()
	h := v.vhosts[vhost]
	if h == nil {
		return nil
	}
	var rules []BindingRule
	for _, b := range h.bySource[exchange].Items {
		if !b.linked {
			continue
		}
		if rules = append(rules, BindingRule{b.Key, b.Arguments}); exchange == v.mqttExchange {
			for _, key := range topickey.UpstreamBindings(b.Key) {
				rules = append(rules, BindingRule{key, b.Arguments})
			}
		}
	}
	return rules
}
