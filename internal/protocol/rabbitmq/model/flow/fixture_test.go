package flow

import (
	"cmp"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model/batch"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth/authtest"
	"trine/internal/util/memory"
)

// fixture is one connection to node 1 of three. It is the socket and the Client of its Conn, and simulates the core:
// an append has no result until finish.
type fixture struct {
	socket.Wire
	Conn
	t      *testing.T
	broker *fronttest.Broker
	log    authtest.Log
	now    core.Time

	consumes, closed, held bool
	owed                   int      // as the socket knows it
	reports                []string // of ReportBlocked
	aborted                *wire.Error
	submitted              []string // the bodies, cut to one byte
}

// run runs a test, and checks that nothing is charged or stalled once all appends have their results.
func run(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, broker: fronttest.New(fronttest.Nodes(3)), now: core.Second}
		defer f.broker.Close()
		account := memory.NewAccount(memory.BudgetMax)
		f.Conn = NewNode(f.broker, topology.NewView(), account, slog.New(&f.log)).NewConn(f, new(batch.Batch), f)
		test(f)
		f.finishAll()
		authtest.Equal(t, "bytes of the connection at the end", f.owed, 0)
		authtest.Equal(t, "bytes of the node at the end", account.Used(memory.Retries)+account.Used(memory.Requests), 0)
		authtest.Equal(t, "bytes that are set aside at the end", f.node.stalls.bytes.Load(), 0)
		for id := range f.node.stalls.queues.Range {
			t.Errorf("stream %v is still stalled", id)
		}
	})
}

func (f *fixture) Now() core.Now       { return core.Now{Mono: f.now} }
func (f *fixture) TickAt(core.Time)    {}
func (f *fixture) Owe(n int)           { f.owed += n }
func (f *fixture) Hold(on bool)        { f.held = on }
func (f *fixture) HasConsumers() bool  { return f.consumes }
func (f *fixture) IsClosed() bool      { return f.closed }
func (f *fixture) Abort(e *wire.Error) { f.aborted = e }

func (f *fixture) ReportBlocked(reason string) bool {
	f.reports = append(f.reports, reason)
	return true
}

func (f *fixture) Locked(fn func()) func() {
	return func() {
		fn()
		f.flush()
	}
}

// queue creates a queue with replicas on the given nodes, of which the first leads.
func (f *fixture) queue(name string, nodes ...core.NodeID) *topology.Queue {
	d := core.Definition{Name: topology.StreamName("/", name), Policy: core.Single(core.FlushLazy), Queue: &core.QueueSettings{},
		Labels: []byte("{}")}
	f.broker.Streams().Define(d, func(_ *core.Stream, err error) { authtest.Equal(f.t, "error of Define", err, nil) })
	f.broker.Idle()
	s := *f.broker.Streams().Lookup(d.Name)
	s.Leader, s.Members = nodes[0], nil
	for _, node := range nodes {
		s.Members = append(s.Members, core.Member{Node: node, InSync: true})
	}
	if len(nodes) > 1 {
		s.Policy = core.Majority(len(nodes))
	}
	f.node.view.StreamChanged(&s, false)
	return f.node.view.Queue("/", name)
}

// changeNodes edits what this node knows about the nodes, and waits until the connection can have noticed.
func (f *fixture) changeNodes(edit func([]core.NodeInfo)) {
	nodes := f.broker.Cluster().Nodes()
	edit(nodes)
	f.broker.SetNodes(nodes)
	f.advance(200 * core.Millisecond)
}

// advance moves the clock, and runs each tick on time.
func (f *fixture) advance(d core.Time) {
	for end := f.now + d; f.now < end; f.flush() {
		f.now = min(end, cmp.Or(f.NextTick(), end))
		f.broker.Idle()
		f.Tick(f.now)
	}
}

func (f *fixture) flush() {
	f.ChargeBatch()
	for _, a := range f.batch.TakeAppends(f.now, nil, false) {
		for _, r := range a.Records {
			f.submitted = append(f.submitted, string(r.Value[:1]))
		}
	}
}

const confirmed, unconfirmed = false, true

// publish submits one message for some queues, and returns the error of the last.
func (f *fixture) publish(body string, mode bool, queues ...*topology.Queue) (err error) {
	f.Receive(f.now, len(body))
	for _, q := range queues {
		_, err = f.Publish(f.now, q, &core.Record{Value: []byte(body)}, batch.Urgent, mode)
	}
	f.flush()
	return err
}

func (f *fixture) finish(g *batch.Group) {
	f.Finish(g, nil)
	f.batch.Finish(g)
}

func (f *fixture) finishAll() {
	for g := range f.batch.All {
		f.finish(g)
	}
}

func body(size int) string { return strings.Repeat("x", size) }
