package management

import (
	"context"
	"net/http"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/topology"
)

// operation starts a request to the cluster, and passes its result to done.
type operation func(done func(error))

var errTimeout = unavailable("timed out waiting for the cluster")

var errConflict error = called(http.StatusConflict, "conflict", "concurrent modification; retry")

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

// update runs a transaction for a request. An error of plan is returned unchanged. During plan, c.tx is the transaction.
func (s *server) update(c *call, plan func(*front.Tx) error) error {
	ctx, cancel := context.WithCancel(c.Context())
	defer cancel()
	var refusal error
	timeout := time.AfterFunc(answerMax, cancel) // for each attempt, but not for its plan, which may hash many passwords
	defer timeout.Stop()
	cluster := front.Observe(s.f.ClusterFor(c.User), func(changes []core.Change) func(error) { return s.beginAudit(c, changes) })
	err := front.AwaitUpdate(ctx, cluster, func(tx *front.Tx) error {
		timeout.Stop()
		defer timeout.Reset(answerMax)
		outer := c.tx
		c.tx = tx
		refusal = plan(tx)
		c.tx = outer
		return refusal
	})
	switch kind := core.KindOf(err); {
	case err == nil || refusal != nil || kind == core.NotWritable:
		return err
	case ctx.Err() != nil:
		return errTimeout
	case kind == core.Conflict:
		return errConflict
	}
	return unsure(err)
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

// nodeNamed returns the node that clients know by a name, or nil.
func (s *server) nodeNamed(name string) *core.NodeInfo {
	for _, n := range s.f.Core().Cluster().Nodes() {
		if topology.NodeName(n.Node) == name {
			return &n
		}
	}
	return nil
}
