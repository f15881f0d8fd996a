package replicas

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front/reconcile"
)

// Source says what decides the number of a stream's replicas.
type Source int

// The sources.
const (
	Unrelated Source = iota // the stream is internal, transient, or belongs to another protocol
	Default                 // the cluster's setting
	Explicit                // an argument, a policy, a replication factor or a broker's mode
)

// Subject is a kind of stream to which the setting can apply.
type Subject struct {
	Name string // in the plural, such as "classic queues"
	// KeepsReplicas is set if existing streams keep their replicas when the setting becomes 1.
	KeepsReplicas bool

	// The functions may be called from any goroutine.
	Source func(*core.Stream) Source
	Target func(*core.Stream) reconcile.Target // as for the reconciler
	// Resize, if set, returns the alteration that changes only the replication factor, instead of the general one.
	Resize func(s *core.Stream, copies int) core.Alteration
}

// Registry lists the subjects of one node. Add all of them before the node serves HTTP requests.
type Registry struct{ subjects []Subject }

// Add registers a subject.
func (r *Registry) Add(s Subject) { r.subjects = append(r.subjects, s) }

// subjectOf returns the subject that s belongs to, or nil.
func (r *Registry) subjectOf(s *core.Stream) *Subject {
	i := slices.IndexFunc(r.subjects, func(subject Subject) bool { return subject.Source(s) != Unrelated })
	if i < 0 || s.Role != core.RoleOwn {
		return nil
	}
	return &r.subjects[i]
}

// Choose returns the alteration with which an operator gives s a policy. The setting will not replace that policy.
func (r *Registry) Choose(s *core.Stream, p core.Policy) core.Alteration {
	subject := r.subjectOf(s)
	if subject == nil {
		return core.Alteration{Policy: &p}
	}
	a := core.Alteration{Labels: s.Labels}
	if subject.Resize != nil && p.Copies != s.Policy.Copies {
		a = subject.Resize(s, p.Copies)
	}
	target := subject.Target(s)
	return core.Alteration{Policy: &p, Labels: target.Choose(a.Labels)}
}

// Resize is like Choose, but changes only the replication factor, and the minimum of in-sync replicas that depends on it.
func (r *Registry) Resize(s *core.Stream, copies int) core.Alteration {
	if subject := r.subjectOf(s); subject != nil && subject.Resize != nil {
		return subject.Resize(s, copies)
	}
	p := s.Policy
	p.Copies = copies
	return r.Choose(s, p)
}

// Follow returns the alteration that takes back an operator's choice, and false if nothing configures s.
func (r *Registry) Follow(s *core.Stream) (core.Alteration, bool) {
	return core.Alteration{Labels: reconcile.Follow(s, s.Labels)}, r.subjectOf(s) != nil
}

// Counts describes the streams of one subject.
type Counts struct {
	Subject    string `json:"subject"`
	Single     int    `json:"single"`          // follow the setting, and have one replica
	Changing   int    `json:"changing"`        // follow the setting, and are being converted or copied
	Replicated int    `json:"replicated"`      // follow the setting, and have several replicas
	Explicit   int    `json:"explicit_single"` // have one replica because of their own configuration
	Bytes      int64  `json:"bytes"`           // the size of one replica of those in Single and Changing
}

// Count classifies streams for the current setting. size returns the size of one replica.
func (r *Registry) Count(setting int, streams []*core.Stream, nodes []core.NodeInfo, size func(*core.Stream) int64) []Counts {
	all := []Counts{}
	for _, subject := range r.subjects {
		c := Counts{Subject: subject.Name}
		for _, s := range streams {
			source := subject.Source(s)
			switch {
			case source == Unrelated || s.Role != core.RoleOwn:
			case source == Default && subject.isChanging(s, nodes):
				c.Changing++
				c.Bytes += size(s)
			case s.Policy.Copies == 1 && (source == Explicit || setting > 1): // or an operator has overridden the mode
				c.Explicit++
			case source == Explicit:
			case len(s.Members) == 1:
				c.Single++
				c.Bytes += size(s)
			default:
				c.Replicated++
			}
		}
		all = append(all, c)
	}
	return all
}

// isChanging reports whether a stream that follows the setting will get another mode or more in-sync replicas.
func (subject *Subject) isChanging(s *core.Stream, nodes []core.NodeInfo) bool {
	_, usable := reconcile.StorageNodes(nodes)
	expected := min(s.Policy.Copies, usable)
	if expected == 2 && s.AwaitsThirdVoter(core.LayoutOf(nodes).HasWitness()) {
		expected = 1
	}
	target := subject.Target(s)
	return target.Pending(s, nodes) || s.Changing || s.InSyncCount() < expected
}

// Surplus returns the number of replicas that are deleted if the setting becomes 1.
func (r *Registry) Surplus(streams []*core.Stream) (replicas int) {
	for _, s := range streams {
		if subject := r.subjectOf(s); subject != nil && !subject.KeepsReplicas && subject.Source(s) == Default {
			replicas += len(s.Members) - 1
		}
	}
	return replicas
}

// WouldReplicate reports whether any of the streams has one replica only because the setting is 1.
func (r *Registry) WouldReplicate(streams []*core.Stream) bool {
	return slices.ContainsFunc(streams, func(s *core.Stream) bool {
		return s.Policy.Copies == 1 && s.Role == core.RoleOwn && slices.ContainsFunc(r.subjects, func(subject Subject) bool {
			return subject.Source(s) == Default
		})
	})
}
