package question_test

import (
	"cmp"
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/question"
	"trine/internal/core/shard/request"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/shard/step"
)

var equal = shardtest.Equal

type fixture struct {
	*shardtest.Node
	question.Router
	r       *question.Replica
	results []string
}

func newFixture(t *testing.T, at ...core.NodeID) *fixture {
	f, table := &fixture{Node: shardtest.NewNode(t, 3)}, &shardtest.Table[question.Replica]{}
	r := f.Follower(core.Definition{Policy: core.Mirror(2, core.FlushEach)}, at...)
	if f.Router, f.r = (question.Router{Env: f.Node.Env, Replicas: table}), table.Add(r.ID, &question.Replica{Replica: r.Base()}); at[0] == 1 {
		r.Elect()
	}
	return f
}

func (f *fixture) ask(q core.Question) {
	q.Stream = cmp.Or(q.Stream, f.r.ID)
	f.Ask(&q, func(b []byte, err error) { f.results = append(f.results, fmt.Sprint(len(b), core.KindOf(err))) })
}

func (f *fixture) expect(when string, size int, kind core.Kind) {
	f.T.Helper()
	equal(f.T, when, f.results, []string{fmt.Sprint(size, kind)})
	f.results = nil
}

func TestLeadersFrontEndAnswersInOrder(t *testing.T) {
	f := newFixture(t, 1, 2)
	f.Serve(step.Caller{Node: 2, Process: 2}, &core.Question{Stream: f.r.ID, Body: []byte("a")})
	f.ask(core.Question{Body: make([]byte, core.QuestionMax)})
	f.Deliver(f.r)
	f.Deliver(f.r)
	asked := f.Take().Questions
	equal(t, "questions", fmt.Sprint(len(asked), len(asked[0].Body), asked[1].Stream.ID), fmt.Sprint(2, 1, f.r.ID))
	f.Answered(&request.Answered{Question: asked[0], Body: make([]byte, core.QuestionMax+1)})
	equal(t, "response that is too large", shardtest.Sent[*core.Response](f.Take())[0].Err.Kind, core.Unknown)
	f.Answered(&request.Answered{Question: asked[1], Body: make([]byte, core.QuestionMax)})
	f.expect("local response", core.QuestionMax, core.OK)
}

func TestLeaderWithoutALeaseDoesNotAskItsFrontEnd(t *testing.T) {
	f := newFixture(t, 1, 2)
	f.LoseLease()
	for wait, after := range map[core.Time]core.Time{0: core.Second, core.Second: core.Second / 2} {
		f.ask(core.Question{WaitMax: wait})
		f.Advance(after - 1)
		f.Deliver(f.r)
		equal(t, "early results", len(f.results), 0)
		f.Advance(1)
		f.expect("without a lease", 0, core.Unavailable)
	}
	f.ask(core.Question{})
	f.r.StepDown()
	f.Deliver(f.r)
	f.expect("after stepping down", 0, core.NotLeader)
	equal(t, "questions", len(f.Take().Questions), 0)
}

func TestQuestionIsSentOnceOrRefused(t *testing.T) {
	f := newFixture(t, 2, 1)
	f.ask(core.Question{})
	shardtest.Only[core.Question](f.Node).Reply(&core.Answered{Body: []byte("ab")})
	f.expect("answered", 2, core.OK)
	f.ask(core.Question{})
	f.Advance(5 * core.Second)
	f.expect("unanswered", 0, core.Unknown)
	f.Node.Peers.CheckSilence(f.Node.Peers.Get(2))
	f.ask(core.Question{})
	f.expect("silent leader", 0, core.Unavailable)
	f.ask(core.Question{Stream: 99})
	f.expect("deleted stream", 0, core.NotExist)
	f.ask(core.Question{Body: make([]byte, core.QuestionMax+1)})
	f.expect("too large", 0, core.TooLarge)
	f.Serve(step.Caller{Node: 3, Process: 3}, &core.Question{Stream: f.r.ID})
	equal(t, "leader in a follower's response", shardtest.Sent[*core.Response](f.Take())[0].Err.Leader, 2)
}

func TestQuestionWaitsForTheLeaseAndThenForTheFrontEnd(t *testing.T) {
	f := newFixture(t, 1, 2)
	f.LoseLease()
	f.ask(core.Question{})
	f.Deliver(f.r)
	f.Marked()
	f.RenewLease()
	f.Group.LeaseRenewed()
	equal(t, "marked by the lease", f.Marked(), true)
	f.Deliver(f.r)
	f.Advance(5 * core.Second)
	f.expect("unanswered", 0, core.Unknown)
}
