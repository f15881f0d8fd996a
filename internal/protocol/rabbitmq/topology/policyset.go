package topology

import (
	"maps"

	"trine/internal/core"
)

// PolicySet is a copy of a view's policies. Changing it shows what a change of the real ones would do.
type PolicySet struct {
	defaults policies // without lists
	byVHost  map[string]policies
}

// PolicySet returns a copy of the current policies.
func (v *View) PolicySet() *PolicySet {
	current := v.currentPolicies()
	s := &PolicySet{policies{version: current.version, replicas: current.replicas}, map[string]policies{}}
	for _, p := range current.list {
		in := s.in(p.VHost)
		in.list = append(in.list, p)
		s.byVHost[p.VHost] = in
	}
	for _, p := range current.operators {
		in := s.in(p.VHost)
		in.operators = append(in.operators, p)
		s.byVHost[p.VHost] = in
	}
	return s
}

func (s *PolicySet) in(vhost string) policies {
	if p, ok := s.byVHost[vhost]; ok {
		return p
	}
	return s.defaults
}

// Clone returns a copy of s.
func (s *PolicySet) Clone() *PolicySet { return &PolicySet{s.defaults, maps.Clone(s.byVHost)} }

// Set stores the document of a policy or an operator policy, or deletes it if value is nil.
func (s *PolicySet) Set(vhost, name string, operator bool, value []byte) {
	in := s.in(vhost)
	list := &in.list
	if operator {
		list = &in.operators
	}
	*list = setIn(*list, vhost, name, core.Document{Value: value})
	s.byVHost[vhost] = in
}

// ForQueue is like View.Effective.
func (s *PolicySet) ForQueue(vhost, name string, l Label) *Effective {
	in := s.in(vhost)
	return in.effective(vhost, name, l)
}

// ForExchange returns the name of the policy that applies to an exchange, or "".
func (s *PolicySet) ForExchange(vhost, name string) string {
	return strongest(s.in(vhost).list, vhost, name, exchanges).named()
}

// Names returns the names of the policy and the operator policy that apply. Either may be empty.
func (e *Effective) Names() (policy, operator string) { return e.user.named(), e.operator.named() }
