package question

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/request"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/step"
)

// confirmTimeout is how long a question waits until its leader is certain. Asking the voters takes one round trip.
const confirmTimeout = core.Second

// Replica is a replica with the state of this package.
type Replica struct {
	*local.Replica
	waiting []waiting
}

type waiting struct {
	step.Question
	until core.Time
}

// Router serves the replicas of one shard.
type Router struct {
	env.Env
	Replicas local.Table[Replica]
}

// Ask sends a question to the leader of its stream.
func (t *Router) Ask(q *core.Question, done func([]byte, error)) {
	const op = "send request"
	if q.WaitMax <= 0 {
		q.WaitMax = rpc.Timeout
	}
	answered := rpc.Decode(func(a core.Answered, err error) { done(a.Body, err) }, core.Answered{})
	switch r := t.Replicas.Get(q.Stream); {
	case len(q.Body) > core.QuestionMax:
		done(nil, core.Fail(op, core.TooLarge, "request is %d bytes (maximum %d)", len(q.Body), core.QuestionMax))
	case r != nil && r.Leads:
		from := t.RPC.Expect(answered)
		t.Serve(from, q)
		t.RPC.Expire(from.ID, q.WaitMax)
	default:
		t.forward(q, answered, done)
	}
}

// forward sends a question to a leader on another node.
func (t *Router) forward(q *core.Question, answered func(*core.Response), done func([]byte, error)) {
	const op = "send request"
	err := t.Meta.NotLeader(op, q.Stream)
	switch leader := t.Peers.Get(err.Leader); {
	case err.Leader == 0:
		done(nil, err)
	case leader != nil && leader.Silent(): // the question would outlast the election of another leader
		done(nil, core.Fail(op, core.Unavailable, "node %d does not respond", err.Leader))
	default:
		t.RPC.Expire(t.RPC.Call(err.Leader, q, answered), q.WaitMax)
	}
}

// Serve accepts a question about a stream that this node should lead.
func (t *Router) Serve(from step.Caller, q *core.Question) {
	r := t.Replicas.Get(q.Stream)
	if r == nil || !r.Leads {
		t.RPC.Respond(from, nil, t.Meta.NotLeader("answer", q.Stream))
		return
	}
	until := r.Now() + min(confirmTimeout, q.WaitMax/2) // so that the caller learns that nothing was done
	r.waiting = append(r.waiting, waiting{step.NewQuestion(q.Body, from), until})
	if r.Mark(); !t.Lease.Authoritative(r.Replica) {
		t.Loop.Timers.Add(until, func() { t.Deliver(r) })
	}
}

// Deliver passes a replica's waiting questions to the front end, or refuses them.
func (t *Router) Deliver(r *Replica) {
	if len(r.waiting) == 0 {
		return
	}
	def, certain := t.Meta.Stream(r.ID), r.Leads && t.Lease.Authoritative(r.Replica)
	r.waiting = slices.DeleteFunc(r.waiting, func(q waiting) bool {
		switch q.Stream = def; {
		case !r.Leads || def == nil:
			t.RPC.Respond(q.Caller(), nil, t.Meta.NotLeader("handle request", r.ID))
		case certain:
			t.Loop.Out.Questions = append(t.Loop.Out.Questions, q.Question)
		case q.until <= r.Now():
			t.RPC.Respond(q.Caller(), nil, r.LeaseExpired(core.Unavailable))
		default:
			r.AwaitLease()
			return false
		}
		return true
	})
}

// Answered sends a front end's response to the caller.
func (t *Router) Answered(a *request.Answered) {
	err := core.AsError("handle request", a.Err)
	if err == nil && len(a.Body) > core.QuestionMax {
		err = core.Fail("handle request", core.Unknown, "response is %d bytes (maximum %d)", len(a.Body), core.QuestionMax)
	}
	t.RPC.Respond(a.Question.Caller(), &core.Answered{Body: a.Body}, err)
}
