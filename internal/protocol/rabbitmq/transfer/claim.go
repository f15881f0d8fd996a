package transfer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/jobs"
)

var claimValue = []byte("{}")

func (s *Supervisor) owner() core.Owner {
	self := s.o.Core.Self()
	return core.Owner{Node: self.Node, Incarnation: self.Incarnation}
}

func (s *Supervisor) claimedBy(id string) core.NodeID {
	claim, _ := s.cluster.Get(claimPrefix + id)
	return claim.Owner.Node
}

// acquire claims a transfer that has no node, and starts a transfer that this node has claimed.
func (s *Supervisor) acquire(ctx context.Context, id string, spec *Spec, nodes []core.NodeInfo) {
	claim, claimed := s.cluster.Get(claimPrefix + id)
	mayRun := jobs.MayRun(nodes)
	switch due := s.unclaimed.Due(id, !claimed && mayRun, spec.Node, nodes); {
	case claim.Owner == s.owner() && mayRun:
		s.workers[id] = s.startWorker(ctx, spec, claim.Revision)
	case due:
		s.put(core.Change{Key: claimPrefix + id, Value: claimValue, Owner: s.owner(), Expect: core.NoRevision})
	}
}

// releaseUnused deletes this node's documents about transfers that it does not run.
func (s *Supervisor) releaseUnused(documents map[string]core.Document, nodes []core.NodeInfo) {
	owner, idle := s.owner(), !jobs.MayRun(nodes) || s.onStandby()
	for key, d := range documents {
		id := strings.TrimPrefix(strings.TrimPrefix(key, claimPrefix), jobs.FailurePrefix)
		if d.Owner != owner || s.workers[id] != nil {
			continue
		}
		// Without a worker, a stopped transfer needs only its report, and any other only its claim.
		if spec := s.specs[id]; spec == nil || (spec.Stopped != "") == (key == claimPrefix+id) || idle {
			s.put(core.Change{Key: key, Expect: d.Revision})
		}
	}
}

// release deletes the claim of a transfer that has ended on this node.
func (s *Supervisor) release(id string) {
	if claim, _ := s.cluster.Get(claimPrefix + id); claim.Owner == s.owner() {
		s.put(core.Change{Key: claim.Key, Expect: claim.Revision})
	}
}

// publishFailure keeps the document up to date from which every node knows that a transfer is failing.
func (s *Supervisor) publishFailure(id string, w *worker) {
	var value []byte
	if reason := w.lastingFailure(); reason != "" {
		value = w.spec.failure(reason)
	}
	if stored, _ := s.cluster.Get(jobs.FailurePrefix + id); !bytes.Equal(stored.Value, value) {
		s.put(core.Change{Key: jobs.FailurePrefix + id, Value: value, Owner: s.owner()})
	}
}

// publishStopped reports a stopped transfer in the same way, unless another node has done so.
func (s *Supervisor) publishStopped(id string, spec *Spec) {
	value := spec.failure(spec.Stopped)
	stored, exists := s.cluster.Get(jobs.FailurePrefix + id)
	if !exists || stored.Owner == s.owner() && !bytes.Equal(stored.Value, value) {
		s.put(core.Change{Key: jobs.FailurePrefix + id, Value: value, Owner: s.owner(),
			Expect: cmp.Or(stored.Revision, core.NoRevision)})
	}
}

func (spec *Spec) failure(reason string) []byte {
	value, _ := json.Marshal(jobs.Failure{Kind: spec.Kind, VHost: spec.VHost, Name: spec.Name, Reason: reason,
		Stopped: spec.Stopped != ""}) // these types always encode
	return value
}

// CheckRestart returns an error if a transfer does not exist, or is stopped.
func (s *Supervisor) CheckRestart(kind, vhost, name string) error {
	specs := s.sources[kind]()
	i := slices.IndexFunc(specs, func(spec Spec) bool { return spec.VHost == vhost && spec.Name == name })
	if i < 0 {
		return &core.Error{Op: "restart " + kind, Name: name, Kind: core.NotExist}
	}
	if reason := specs[i].Stopped; reason != "" {
		return &core.Error{Op: "restart " + kind, Name: name, Kind: core.Invalid, Detail: reason}
	}
	return nil
}

// Restart makes a transfer reconnect, on whichever node it runs. It returns core.NotExist for an unknown transfer, and
// core.Invalid for a stopped one.
func (s *Supervisor) Restart(ctx context.Context, kind, vhost, name string) error {
	if err := s.CheckRestart(kind, vhost, name); err != nil {
		return err
	}
	claim, claimed := s.cluster.Get(claimPrefix + transferID(kind, vhost, name))
	if !claimed {
		return nil // it is about to start
	}
	// The owner restarts a transfer when the revision of its claim changes.
	_, err := front.Await(ctx, func(done func(core.Revision, error)) {
		s.cluster.Put([]core.Change{{Key: claim.Key, Value: claimValue, Owner: claim.Owner, Expect: claim.Revision}}, done)
	})
	if core.KindOf(err) == core.Conflict {
		return nil // it has just been restarted or moved
	}
	return err
}
