package management

import (
	"cmp"
	"context"
	"net/http"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
	"trine/internal/util/pcre"
)

// operation starts a request to the cluster, and passes its result to done.
type operation func(done func(error))

var errTimeout = unavailable("timed out waiting for the cluster")

var errConflict error = called(http.StatusConflict, "conflict", "concurrent modification; retry")

// conflictAttempts is how many concurrent changes of one object all succeed.
const conflictAttempts = 100

// await returns the result of op, or errTimeout.
func (c *call) await(op operation) error {
	ctx, cancel := context.WithTimeout(c.Context(), answerMax)
	defer cancel()
	result := make(chan error, 1)
	op(func(err error) { result <- err })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return errTimeout
	}
}

// explainTimeout adds the cause to errTimeout if this node has lost the majority. It returns other errors unchanged.
func (s *server) explainTimeout(err error) error {
	if err == errTimeout && front.LacksMajority(front.SelfIn(s.f.Core().Cluster().Nodes())) {
		return unavailable("timed out waiting for the cluster: this node cannot reach a majority of the nodes; run trine status")
	}
	return err
}

// do runs op, and converts its error with unsure.
func (c *call) do(op operation) error { return clusterError(c.await(op)) }

func clusterError(err error) error {
	if err == nil || err == errTimeout {
		return err
	}
	return unsure(err)
}

// update is like do, but a conflict gets the status 409, and an unexpected error is not reported as temporary.
func (c *call) update(op operation) error {
	err := c.await(op)
	switch core.KindOf(err) {
	case core.NotExist, core.Invalid:
		return unsure(err)
	case core.Conflict:
		return errConflict
	}
	return err
}

// retryConflicts calls attempt with current metadata, and again while it returns errConflict.
func (s *server) retryConflicts(c *call, attempt func() error) error {
	for range conflictAttempts {
		if err := s.sync(c); err != nil {
			return err
		}
		if err := attempt(); err != errConflict {
			return err
		}
	}
	return errConflict
}

// revision returns the revision of a document, for Change.Expect. Users and topology that are read afterward are at
// least as new.
func (s *server) revision(c *call, key string) (core.Revision, error) {
	d, _ := s.f.Core().Cluster().Get(key)
	return cmp.Or(d.Revision, core.NoRevision), s.sync(c)
}

// put returns the operation that applies changes to the cluster metadata.
func (s *server) put(c *call, changes ...core.Change) operation {
	return func(done func(error)) {
		for _, change := range changes {
			if err := pcre.CheckVersion(s.f.Core().Cluster().Version(), auth.Patterns(change.Key, change.Value)...); err != nil {
				done(err)
				return
			}
		}
		audited := s.beginAudit(c, changes)
		s.f.Put(c.User, changes, func(_ core.Revision, err error) {
			audited(err)
			done(err)
		})
	}
}

// withEvents returns op, which applies changes in its own way, and reports them to the event exchange and the audit log.
func (s *server) withEvents(c *call, changes []core.Change, op operation) operation {
	return func(done func(error)) {
		publish, audited := s.f.PrepareEvents(c.User, changes), s.beginAudit(c, changes)
		op(func(err error) {
			audited(err)
			publish(err)
			done(err)
		})
	}
}

// sync waits until this node's metadata includes every earlier change. It fails if the client has left by then: a
// request that waited at a frozen node must not undo what the client has since done through another node.
func (s *server) sync(c *call) error {
	err := c.do(s.f.Core().Cluster().Sync)
	if c.Context().Err() != nil {
		return errTimeout
	}
	return err
}

// change applies changes, and waits until this node sees them.
func (s *server) change(c *call, changes []core.Change) error {
	if len(changes) == 0 {
		return nil
	}
	if err := c.do(s.put(c, changes...)); err != nil {
		return err
	}
	return s.sync(c)
}

// nodeNamed returns the node that clients know by a name, or nil.
func (s *server) nodeNamed(name string) *core.NodeInfo {
	for _, n := range s.f.Core().Cluster().Nodes() {
		if topology.NodeName(n.Node) == name {
			return &n
		}
	}
	return nil
}
