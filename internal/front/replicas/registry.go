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
	// Inspect returns the source of a stream's replication. For Default, it also returns the mode that the reconciler
	// applies. It may be called from any goroutine.
	Inspect func(*core.Stream) (Source, reconcile.Mode)
	// MinInSync, if set, returns the configured minimum of in-sync replicas for a stream with the given number of
	// replicas, or 0 if none applies to it. It may be called from any goroutine.
	MinInSync func(s *core.Stream, copies int) int
}

// Registry lists the subjects of one node. Add all of them before the node serves HTTP requests.
type Registry struct{ subjects []Subject }

// Add registers a subject.
func (r *Registry) Add(s Subject) { r.subjects = append(r.subjects, s) }

// MinInSync returns the minimum of in-sync replicas that s must get when its number of replicas changes to copies. A
// stream's minimum is limited by that number, so it can be lower than the configured one. An operator's override stays.
func (r *Registry) MinInSync(s *core.Stream, copies int) int {
	p := s.Policy
	if p.Commit != core.CommitInSync || copies == p.Copies {
		return p.MinInSync
	}
	for _, subject := range r.subjects {
		if subject.MinInSync != nil && subject.MinInSync(s, p.Copies) == max(1, p.MinInSync) {
			return subject.MinInSync(s, copies)
		}
	}
	return p.MinInSync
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
	_, usable := reconcile.StorageNodes(nodes)
	all := []Counts{}
	for _, subject := range r.subjects {
		c := Counts{Subject: subject.Name}
		for _, s := range streams {
			source, mode := subject.Inspect(s)
			switch {
			case source == Unrelated || s.Role != core.RoleOwn:
			case source == Default && (mode.Pending(s) || s.Changing || s.InSyncCount() < min(s.Policy.Copies, usable)):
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

// WouldReplicate reports whether any of the streams has one replica only because the setting is 1.
func (r *Registry) WouldReplicate(streams []*core.Stream) bool {
	return slices.ContainsFunc(streams, func(s *core.Stream) bool {
		return s.Policy.Copies == 1 && s.Role == core.RoleOwn && slices.ContainsFunc(r.subjects, func(subject Subject) bool {
			source, _ := subject.Inspect(s)
			return source == Default
		})
	})
}
