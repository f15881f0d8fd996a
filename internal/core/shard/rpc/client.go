package rpc

import (
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/metadata"
	"trine/internal/core/shard/peers"
	"trine/internal/core/shard/step"
)

const (
	// Timeout is the usual limit for a request, including the search for a leader.
	Timeout = 5 * core.Second
	// RetryDelay is the pause before another attempt to reach a leader.
	RetryDelay = 20 * core.Millisecond
	// learnTimeout is how long this node may need to learn that it leads, if the caller already knows that.
	learnTimeout = core.Second
)

// Client is one shard's connection to the other nodes.
type Client struct {
	loop    *step.Loop
	meta    *metadata.Store
	peers   *peers.Set
	pending map[uint64]*request
}

type request struct {
	to   core.NodeID
	body core.Body
	done func(*core.Response)
	keep func() bool // see KeepWhile
}

// New returns the client of a shard.
func New(l *step.Loop, meta *metadata.Store, set *peers.Set) Client {
	return Client{l, meta, set, map[uint64]*request{}}
}

// Send sends a message, unless the node is disconnected.
func (c *Client) Send(to core.NodeID, m core.Message) { c.peers.Send(c.loop, to, m) }

// Broadcast sends a message to all connected nodes.
func (c *Client) Broadcast(m core.Message) {
	for _, p := range c.peers.All {
		c.Send(p.Node, m)
	}
}

// Call sends a request and returns its ID, or 0 if the node is disconnected. done is nil if no response is expected.
func (c *Client) Call(to core.NodeID, body core.Body, done func(*core.Response)) uint64 {
	if p := c.peers.Get(to); p == nil || !p.Up {
		if done != nil {
			done(&core.Response{Err: core.Fail("send request", core.Unavailable, "not connected to node %d", to)})
		}
		return 0
	}
	id := c.loop.NextID()
	if done != nil {
		c.pending[id] = &request{to: to, body: body, done: done}
	}
	c.Send(to, &core.Request{ID: id, Body: body})
	return id
}

// Expect registers a request that this node answers itself, with Respond.
func (c *Client) Expect(done func(*core.Response)) step.Caller {
	id := c.loop.NextID()
	c.pending[id] = &request{to: c.meta.Self.Node, done: done}
	return step.Caller{ID: id}
}

// Expire fails a request unless it is answered in time. A connection can be silent for minutes before it ends.
func (c *Client) Expire(id uint64, timeout core.Time) {
	c.loop.After(timeout, func() { c.abandon(id) })
}

// KeepWhile lets a request outlast a silence of its node for as long as keep reports true. It is for requests that could
// only be repeated on the same node, whose second response would have to wait behind the first one.
func (c *Client) KeepWhile(id uint64, keep func() bool) {
	if r := c.pending[id]; r != nil {
		r.keep = keep
	}
}

// abandonUnlessKept abandons a request, unless its node is silent and KeepWhile applies.
func (c *Client) abandonUnlessKept(id uint64) {
	r := c.pending[id]
	if r.keep == nil || c.peers.Reachable(r.to) || !r.keep() {
		c.abandon(id)
		return
	}
	c.loop.After(RetryDelay, func() {
		if c.Pending(id) && !c.peers.Reachable(r.to) {
			c.abandonUnlessKept(id)
		}
	})
}

// Forget frees a request without calling its callback. A later response is ignored.
func (c *Client) Forget(id uint64) { delete(c.pending, id) }

// Pending reports whether a request is waiting for its response.
func (c *Client) Pending(id uint64) bool { return c.pending[id] != nil }

func (c *Client) abandon(id uint64) {
	if r := c.pending[id]; r != nil {
		c.Receive(r.to, &core.Response{ID: id, Err: core.Fail("send request", core.Unknown, "no response from node %d", r.to)})
	}
}

// Survey asks another node for the state of its replica.
func (c *Client) Survey(to core.NodeID, ask *core.SurveyAsk, timeout core.Time, done func(core.Survey, error)) {
	c.Expire(c.Call(to, ask, Decode(done, core.Survey{})), timeout)
}

// Receive passes a response to the callback of its request.
func (c *Client) Receive(from core.NodeID, response *core.Response) {
	if r := c.pending[response.ID]; r != nil && r.to == from {
		delete(c.pending, response.ID)
		r.done(response)
	}
}

// Abort fails the requests to a node: all of them, or only those that another node could answer.
func (c *Client) Abort(n core.NodeID, all bool) {
	for _, id := range slices.Sorted(maps.Keys(c.pending)) {
		switch r := c.pending[id]; {
		case r == nil || r.to != n:
		case all:
			c.abandon(id)
		case redirectable(r.body):
			c.abandonUnlessKept(id)
		}
	}
}

func redirectable(b core.Body) bool {
	switch b := b.(type) {
	case *core.Read, *core.Question, *core.Propose, *core.ReadIndex, *core.Find, *core.SurveyAsk, *core.InspectAsk, *core.Adoption,
		*core.TrackRequest:
		return true
	case *core.Enter: // a client's own batch; those of an outbox follow the leader anyway
		h, err := record.Parse(b.Batch)
		return err == nil && h.Producer >= -1
	}
	return false
}

// Respond answers a request, unless its process has disconnected. body may be nil.
func (c *Client) Respond(to step.Caller, body core.Body, err *core.Error) {
	r := &core.Response{ID: to.ID, Err: err}
	if err == nil {
		if r.Body = body; body == nil {
			r.Body = &core.Done{}
		}
	}
	if to.Node == 0 {
		c.Receive(c.meta.Self.Node, r)
	} else if c.peers.Connected(to.Node, to.Process) != nil {
		c.Send(to.Node, r)
	}
}

// Body returns the body of a response, or its error.
func Body[B any](r *core.Response) (*B, *core.Error) {
	if b, ok := any(r.Body).(*B); ok && r.Err == nil {
		return b, nil
	}
	if r.Err != nil {
		return nil, r.Err
	}
	return nil, core.Fail("send request", core.Unknown, "unexpected response from the leader: got %T, expected %T", r.Body, (*B)(nil))
}

// Decode returns a callback that passes the body of a response to done, or none and the error.
func Decode[B any](done func(B, error), none B) func(*core.Response) {
	return func(r *core.Response) {
		if b, err := Body[B](r); err != nil {
			done(none, err)
		} else {
			done(*b, nil)
		}
	}
}

// LeaderCall is a request that only the leader of a stream can answer.
type LeaderCall struct {
	Op     string
	Stream core.StreamID
	Body   core.Body
	Here   bool        // fail instead of forwarding it
	Epoch  core.Epoch  // of the leader that the caller knows, or 0
	Until  core.Time   // the end of the retries; CallLeader sets it if it is 0
	Local  func() bool // answers it on this node, or reports false
	Done   func(*core.Response)
}

// CallLeader answers a call locally or forwards it to the leader, and retries while there is none.
func (c *Client) CallLeader(call *LeaderCall) {
	if call.Local() {
		return
	}
	now := c.loop.Now.Mono
	if call.Until == 0 {
		if call.Until = now + Timeout; call.Here {
			call.Until = now + learnTimeout
		}
	}
	switch err, v := c.meta.NotLeader(call.Op, call.Stream), c.meta.Stream(call.Stream); {
	case v == nil, call.Here && v.Leader != c.meta.Self.Node && call.Epoch <= v.Epoch:
		call.Done(&core.Response{Err: err})
	case call.Here || !c.peers.Reachable(err.Leader):
		c.retry(call, err)
	default:
		c.Expire(c.Call(err.Leader, call.Body, func(r *core.Response) { c.Finish(call, r) }), call.Until-now)
	}
}

// Finish completes a call with a leader's response, or retries it if the leader was unavailable.
func (c *Client) Finish(call *LeaderCall, r *core.Response) {
	if core.LeaderUnavailable(r.Err.OrNil()) {
		c.retry(call, r.Err)
	} else {
		call.Done(r)
	}
}

// retry repeats a call after a pause, or fails it with err if its time is over.
func (c *Client) retry(call *LeaderCall, err *core.Error) {
	if c.loop.Now.Mono >= call.Until {
		call.Done(&core.Response{Err: err})
		return
	}
	c.loop.After(RetryDelay, func() { c.CallLeader(call) })
}
