package topology

import (
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/reconcile"
	"trine/internal/front/replicas"
)

// Governed returns the queue that a stream stores, or nil if there is none or policies do not apply to it.
func (v *View) Governed(s *core.Stream) *Queue {
	vhost, name, ok := CutName(s.Name, StreamPrefix)
	if !ok {
		return nil
	}
	q := v.Queue(vhost, name)
	if q == nil || q.Stream.ID != s.ID || q.Reply || q.Shared != nil {
		return nil
	}
	return q
}

// Target returns what a queue's arguments and policies specify for its stream.
func (v *View) Target(s *core.Stream) (t reconcile.Target) {
	q := v.Governed(s)
	if q == nil {
		return t
	}
	e := v.Effective(q.VHost, q.Name, q.Label)
	policy, at := e.Copies(q.Label)
	t.Policy, t.Mode = policy, e.Mode(q.Label)
	t.Gradual = e.classicReplicas(q.Label) > 0
	if t.Gradual && e.TrineCopies == 0 {
		t.Unreplicated.Policy = core.Single(core.FlushEach)
		t.Unreplicated.Mode = reconcile.ModeOf(t.Unreplicated.Policy)
	}
	if e.listsNodes(q.Label) {
		t.Nodes = func() []core.NodeID { return at }
	}
	if q.Kind == Stream {
		t.Keep = new(e.Keep(q.Label))
	} else {
		t.Queue = e.changedSettings(q, false)
	}
	lacksOptions := t.Queue != nil && t.Queue.TrackReturns && (s.Queue == nil || !s.Queue.TrackReturns) // in an old data directory
	t.Unconfigured = e.user == nil && e.operator == nil && !lacksOptions
	return t
}

// Sources returns the keys of the documents that Target depends on.
func (v *View) Sources(s *core.Stream) []string {
	q := v.Governed(s)
	if q == nil {
		return nil
	}
	e := v.Effective(q.VHost, q.Name, q.Label)
	keys := []string{replicas.Key}
	if e.user != nil {
		keys = append(keys, PolicyKey(q.VHost, e.user.Name))
	}
	if e.operator != nil {
		keys = append(keys, OperatorKey(q.VHost, e.operator.Name))
	}
	return keys
}

// SettingsIfEmpty returns the settings for a queue that has no messages, or nil if it has them already.
func (v *View) SettingsIfEmpty(s *core.Stream) *core.QueueSettings {
	q := v.Governed(s)
	if q == nil {
		return nil
	}
	return v.Effective(q.VHost, q.Name, q.Label).changedSettings(q, true)
}

// Mode identifies the result of Copies.
func (e *Effective) Mode(l Label) reconcile.Mode {
	policy, at := e.Copies(l)
	if !e.listsNodes(l) {
		at = nil
	}
	return reconcile.ModeOf(policy, at...)
}

// SetReplication sets the policy and placement in the definition of a new queue, and records them in its labels.
func (e *Effective) SetReplication(c front.Cluster, d *core.Definition, l Label) {
	mode := e.Mode(l)
	if d.Policy, d.At = e.Copies(l); e.classicReplicas(l) > 0 {
		mode, d.Policy = reconcile.Initial(c, mode, d.Policy)
	}
	d.Labels = mode.Labels(d.Labels)
}

// listsNodes reports whether the policy determines the nodes of a queue.
func (e *Effective) listsNodes(l Label) bool {
	return e.HaMode == "nodes" && e.kind(l) == Classic && !l.Exclusive && len(e.haNodes()) > 0
}

// changedSettings returns the settings for a queue, or nil if it has them already. A shorter TTL must not apply to
// existing messages, so a queue keeps its TTL unless it is empty.
func (e *Effective) changedSettings(q *Queue, empty bool) *core.QueueSettings {
	settings, old := e.Settings(q.Label), q.Stream.Queue
	if old != nil && !empty && shorter(settings.TTLMs, old.TTLMs) {
		settings.TTLMs = old.TTLMs
	}
	if old != nil && sameSettings(*old, settings) {
		return nil
	}
	return new(settings)
}
