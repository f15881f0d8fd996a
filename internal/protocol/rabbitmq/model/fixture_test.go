package model

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/front/fronttest"
	idioms "trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
	"trine/internal/service/counters"
)

func init() { idioms.Register(&interop.AMQP) }

// fixture is a Broker on node 1 of three. It runs in a synctest bubble, and its methods return when all is idle.
type fixture struct {
	t     *testing.T
	b     *Broker
	node  *fronttest.Broker
	api   *testAPI
	gate  *testGate // see withUsers
	admin *conn     // a local connection with all permissions
	conns []*conn
	log   authtest.Log
	audit audit.Log
}

// run runs a test with a new broker and one connection. It then checks that closing the connections releases everything.
func run(t *testing.T, body func(*fixture, *conn), options ...func(*fixture, *Options)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, node: fronttest.New(fronttest.Nodes(3))}
		defer f.node.Close()
		f.api = &testAPI{Core: f.node, hooks: map[string][]hook{}}
		o := Options{Log: slog.New(&f.log), Clock: f.node.Now, Audit: &f.audit, Traffic: counters.New().For(interop.Name)}
		for _, set := range options {
			set(f, &o)
		}
		f.b = NewBroker(f.api, o)
		f.admin = f.newConn(LocalSpace)
		f.admin.socket.Remote = &net.UnixAddr{} // anonymous access must not apply
		f.admin.Client = f.b.ConnectLocal(f.admin, f.admin, auth.Principal{}, "/")
		f.admin.openChannel(1)
		body(f, f.connect(AMQP091, "ann"))
		for _, c := range f.conns {
			c.disconnect()
		}
		r, u := &f.b.registry, f.b.usage.local
		f.equal("registered clients", len(r.clients)+len(r.counting)+len(r.byID)+len(r.watchers), 0)
		f.equal("counted connections and channels", len(u.Hosts)+len(u.Users)+len(u.Channels), 0)
		f.equal("buffered bytes", f.b.bufferedBytes.Load(), 0)
		f.equal("reserved memory", f.b.Budget().Used(), 0)
		f.equal("closed connections", f.b.churn.ConnectionsClosed.Load(), f.b.churn.ConnectionsOpened.Load())
		f.equal("closed channels", f.b.churn.ChannelsClosed.Load(), f.b.churn.ChannelsOpened.Load())
	})
}

// matches reports whether a text equals a pattern, in which * stands for any text.
func matches(text, pattern string) bool {
	return text == pattern || strings.Contains(pattern, "*") &&
		regexp.MustCompile("^(?s)"+strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*")+"$").MatchString(text)
}

// equal checks that two values print the same, so want can also be a pattern for matches.
func equal(t *testing.T, what string, got, want any) {
	if g, w := fmt.Sprint(got), fmt.Sprint(want); !matches(g, w) {
		t.Helper()
		t.Errorf("%s:\n got %.1000s\nwant %.1000s", what, g, w)
	}
}

func (f *fixture) equal(what string, got, want any) {
	f.t.Helper()
	equal(f.t, what, got, want)
}

// expect compares a list with one pattern for each element.
func (f *fixture) expect(what string, got []string, want ...string) {
	if !slices.EqualFunc(got, want, matches) {
		f.t.Helper()
		f.t.Errorf("%s:\n got %.400q\nwant %.400q", what, got, want)
	}
}

// settle waits for all goroutines, lets the backend answer, and runs the ticks that are due.
func (f *fixture) settle() {
	for range 100 {
		if synctest.Wait(); f.gate != nil && f.gate.answerQuestion() {
			continue
		}
		now := f.node.Now()
		i := slices.IndexFunc(f.conns, func(c *conn) bool { return c.tickAt != 0 && c.tickAt <= now.Mono })
		if i < 0 {
			return
		}
		c := f.conns[i]
		c.event(func() {
			c.tickAt = 0
			c.TickAt(c.Tick(now))
		})
	}
	f.t.Fatal("a connection keeps asking for a tick")
}

// onLoop runs fn on the event loop, which then cannot start the work that fn requests before fn has returned.
func (f *fixture) onLoop(fn func()) {
	f.node.Cluster().Sync(func(error) { fn() })
	f.settle()
}

// advance moves all clocks by a number of milliseconds, and runs each tick on time.
func (f *fixture) advance(ms int) {
	for end := f.node.Now().Mono + core.Time(ms)*core.Millisecond; f.node.Now().Mono < end; f.settle() {
		next := end
		for _, c := range f.conns {
			if c.tickAt != 0 {
				next = min(next, c.tickAt)
			}
		}
		d := time.Duration(next - f.node.Now().Mono)
		f.node.Advance(d)
		time.Sleep(d)
	}
}

// put changes the metadata as another node would.
func (f *fixture) put(changes ...core.Change) {
	f.node.Cluster().Put(changes, func(_ core.Revision, err error) { f.equal("result of Put", err, nil) })
	f.settle()
}

func (f *fixture) hostRemoval(name string) []core.Change {
	return fronttest.Planned(f.node.Cluster(), func(tx *front.Tx) { topology.RemoveHost(tx, name) })
}

func (f *fixture) hostLimit(name, limit string, value *int) core.Change {
	return fronttest.Planned(f.node.Cluster(), func(tx *front.Tx) { topology.LimitHost(tx, name, map[string]*int{limit: value}) })[0]
}

func (f *fixture) queueRemoval(q *Queue) []core.Change {
	return fronttest.Planned(f.node.Cluster(), func(tx *front.Tx) { tx.Apply(f.b.view.RemoveQueue(tx, q)...) })
}

// policyChange sets the only policy, which matches all names.
func policyChange(definition string) core.Change {
	return core.Change{Key: topology.PolicyKey("/", "p"), Value: []byte(`{"pattern":"","definition":{` + definition + `}}`)}
}

func (f *fixture) queue(name string) *Queue { return f.b.view.Queue("/", name) }

// define creates a classic queue, unless the label has another type, as a client of the label's node would.
func (f *fixture) define(name string, label topology.Label, owner core.Owner) {
	if label.Kind == "" {
		label.Kind = topology.Classic
	}
	d := authtest.Must(f.b.streamDefinition("/", name, label))
	d.Owner = owner
	f.put(core.Change{Define: &d})
}

// ownerOn returns a connection to another node.
func ownerOn(node core.NodeID) core.Owner {
	return core.Owner{Node: node, Incarnation: core.Incarnation(node), Conn: 77}
}

// changeStream reports a change of a queue's stream that the in-memory broker cannot make itself.
func (f *fixture) changeStream(name string, edit func(*core.Stream)) {
	s := *f.queue(name).Stream
	edit(&s)
	f.onLoop(func() { f.b.streamChanged(&s, false) })
}

func (f *fixture) setLeader(queue string, node core.NodeID) {
	f.changeStream(queue, func(s *core.Stream) { s.Leader = node })
}

// changeNode edits what this node knows about a node.
func (f *fixture) changeNode(id core.NodeID, edit func(*core.NodeInfo)) {
	nodes := f.node.Cluster().Nodes()
	edit(&nodes[id-1])
	f.node.SetNodes(nodes)
}

// share makes a Kafka topic with a number of partitions visible, and returns the function that ends that.
func (f *fixture) share(name string, partitions int) (unshare func()) {
	v := &sharing.View{Name: name, One: partitions == 1}
	for i := range partitions {
		d := core.Definition{Name: fmt.Sprint("kafka/", name, "/", i), Policy: core.Single(core.FlushLazy), At: []core.NodeID{1}}
		f.put(core.Change{Define: &d})
		v.Logs = append(v.Logs, sharing.Log{Stream: f.node.Streams().Lookup(d.Name)})
	}
	f.onLoop(func() { f.b.sharingChanged(v, false) })
	return func() { f.onLoop(func() { f.b.sharingChanged(v, true) }) }
}

// records returns all records that a queue has stored, including those that were consumed.
func (f *fixture) records(q *Queue) (all []core.Record) {
	f.node.Log().Find(core.Find{Stream: q.Stream.ID, Kind: core.FindStart}, func(start core.Found, _ error) {
		read := core.Read{Parts: []core.ReadPart{{Stream: q.Stream.ID, From: start.Offset, BytesMax: 1 << 30}}, BytesMax: 1 << 30}
		f.node.Log().Read(read, func(answers []core.ReadAnswer) {
			for _, batch := range answers[0].Batches {
				f.equal("error of a stored batch", record.Each(batch, record.UnpackedMax, func(_ core.Offset, r *core.Record) bool {
					all = append(all, *r)
					all[len(all)-1].Headers = slices.Clone(r.Headers)
					return true
				}), nil)
			}
		})
	})
	f.settle()
	return all
}

// stored checks the bodies of a queue's records, which want separates by spaces.
func (f *fixture) stored(queue, want string) {
	f.t.Helper()
	var bodies []string
	for _, r := range f.records(f.queue(queue)) {
		bodies = append(bodies, string(r.Value))
	}
	f.equal("messages in "+queue, strings.Join(bodies, " "), want)
}

// headers returns the routing key and the headers of each record of a queue.
func (f *fixture) headers(queue string) (all []string) {
	for _, r := range f.records(f.queue(queue)) {
		var fields wire.Fields
		m := message.Of(&r, queue)
		authtest.Must(fields.Read(m.Props))
		all = append(all, fmt.Sprint(string(m.Key), " ", fields.Headers.Any()))
	}
	return all
}

// nonzero formats the fields of a struct that are set, sorted by name, as in "Drain:true Messages:2".
func nonzero(v any) string {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(authtest.Must(json.Marshal(v)), &fields); err != nil {
		panic(err)
	}
	var texts []string
	for name, value := range fields {
		if !slices.Contains([]string{"0", "false", `""`, "null", "{}"}, string(value)) {
			texts = append(texts, name+":"+strings.Trim(string(value), `"`))
		}
	}
	slices.Sort(texts)
	return strings.Join(texts, " ")
}

func failure(kind core.Kind) error { return core.Fail("test", kind, "injected failure") }

// failNext sets the results of the next calls of the broker API with a verb. A nil error lets a call proceed.
func (f *fixture) failNext(verb string, errs ...error) {
	for _, err := range errs {
		f.api.hooks[verb] = append(f.api.hooks[verb], func(proceed func(error)) { proceed(err) })
	}
}

// delayNext holds back the next call with a verb. The result lets it proceed, or fail with an error.
func (f *fixture) delayNext(verb string) (release func(error)) {
	var held func(error)
	f.api.hooks[verb] = append(f.api.hooks[verb], func(proceed func(error)) { held = proceed })
	return func(err error) {
		if f.t.Helper(); held == nil {
			f.t.Fatalf("there was no call of %s", verb)
		}
		held(err)
		f.settle()
	}
}

// calls returns the details of the calls with a verb, and forgets all calls.
func (f *fixture) calls(verb string) (details []string) {
	for _, call := range f.api.calls {
		if call[0] == verb {
			details = append(details, call[1])
		}
	}
	f.api.calls = nil
	return details
}

// called checks the result of calls.
func (f *fixture) called(verb string, want ...string) {
	f.t.Helper()
	f.expect("calls of "+verb, f.calls(verb), want...)
}

type hook func(proceed func(error))

// testAPI records the calls of the broker API, and lets a test delay them or make them fail.
type testAPI struct {
	front.Core
	confirmed  core.Revision // if not 0, the other nodes lack later changes
	editFound  func(core.Find, *core.Found)
	editAnswer func(*core.ReadAnswer)

	keptDeadLetters bool // by any Put; guarded by mu

	mu    sync.Mutex
	hooks map[string][]hook
	calls [][2]string
}

func (a *testAPI) call(verb, detail string, do func(), fail func(error)) {
	a.mu.Lock()
	a.calls = append(a.calls, [2]string{verb, detail})
	hooks := a.hooks[verb]
	a.hooks[verb] = hooks[min(1, len(hooks)):]
	a.mu.Unlock()
	if len(hooks) == 0 {
		do()
		return
	}
	hooks[0](func(err error) {
		if err == nil {
			do()
		} else {
			a.Core.Cluster().Sync(func(error) { fail(err) })
		}
	})
}

func failWith[T any](done func(T, error)) func(error) {
	return func(err error) { done(*new(T), err) }
}

type (
	testCluster struct {
		front.Cluster
		api *testAPI
	}
	testStreams struct {
		front.Streams
		api *testAPI
	}
	testLog struct {
		front.Log
		api *testAPI
	}
	testQueues struct {
		front.Queue
		api *testAPI
	}
)

func (a *testAPI) Cluster() front.Cluster { return testCluster{a.Core.Cluster(), a} }
func (a *testAPI) Streams() front.Streams { return testStreams{a.Core.Streams(), a} }
func (a *testAPI) Log() front.Log         { return testLog{a.Core.Log(), a} }
func (a *testAPI) Queue() front.Queue     { return testQueues{a.Core.Queue(), a} }

func (c testCluster) Put(changes []core.Change, done func(core.Revision, error)) {
	if changes[0].KeepDeadLetters {
		c.api.mu.Lock()
		c.api.keptDeadLetters = true
		c.api.mu.Unlock()
	}
	verb, detail := "put", fmt.Sprint("no-wait:", changes[0].NoWait)
	if first := changes[0]; first.Define != nil && !first.NoWait {
		verb, detail = "define", ""
	} else if first.Alter != nil && first.Alter.Policy == nil && first.Alter.Labels == nil && len(changes) == 2 && changes[1].If != nil {
		verb, detail = "alter", first.Stream
	}
	c.api.call(verb, detail, func() { c.Cluster.Put(changes, done) }, failWith(done))
}

func (c testCluster) Sync(done func(error)) {
	c.api.call("sync", "all", func() { c.Cluster.Sync(done) }, done)
}

func (c testCluster) SyncFor(id core.StreamID, done func(error)) {
	c.api.call("sync", "one", func() { c.Cluster.SyncFor(id, done) }, done)
}

func (c testCluster) Confirm(done func(error)) {
	c.api.call("confirm", "", func() { c.Cluster.Confirm(done) }, done)
}

func (c testCluster) Confirmed() core.Revision {
	if c.api.confirmed != 0 {
		return c.api.confirmed
	}
	return c.Cluster.Confirmed()
}

func (s testStreams) ReportUndecodable(_ core.StreamID, at core.Offset, _ error) {
	s.api.call("undecodable", fmt.Sprint(at), func() {}, nil)
}

func (l testLog) Append(all []core.Append) {
	for _, a := range all {
		detail := nonzero(map[string]any{"Records": len(a.Records), "Patient": a.Patient, "Linger": a.Linger, "Limited": a.WaitMax > 0})
		l.api.call("append", detail, func() { l.Log.Append([]core.Append{a}) },
			func(err error) { a.To.Appended(a.Token, core.Appended{}, err) })
	}
}

func (l testLog) Read(r core.Read, done func([]core.ReadAnswer)) {
	detail := nonzero(map[string]any{"From": r.Parts[0].From, "Bytes": r.BytesMax, "Local": r.Copy, "Borrow": r.Borrow})
	l.api.call("read", detail, func() {
		l.Log.Read(r, func(answers []core.ReadAnswer) {
			if l.api.editAnswer != nil {
				l.api.editAnswer(&answers[0])
			}
			done(answers)
		})
	}, func(err error) { done([]core.ReadAnswer{{Err: err}}) })
}

func (l testLog) Find(f core.Find, done func(core.Found, error)) {
	l.api.call("find", "", func() {
		l.Log.Find(f, func(found core.Found, err error) {
			if l.api.editFound != nil {
				l.api.editFound(f, &found)
			}
			done(found, err)
		})
	}, failWith(done))
}

func (l testLog) Survey(a core.SurveyAsk, done func(core.Survey, error)) {
	l.api.call("survey", "", func() { l.Log.Survey(a, done) }, failWith(done))
}

func (q testQueues) Attach(a core.Attach, h core.Holder, done func(error)) {
	shown := a
	shown.Stream, shown.Consumer = 0, 0
	q.api.call("attach", nonzero(shown), func() { q.Queue.Attach(a, h, done) }, done)
}

func (q testQueues) Credit(c core.Credit) {
	shown := c
	shown.Stream, shown.Consumer = 0, 0
	q.api.call("credit", nonzero(shown), func() { q.Queue.Credit(c) }, nil)
}

func (q testQueues) Settle(all []core.Settle) {
	var verdicts []string
	for _, s := range all {
		for _, v := range s.Verdicts {
			verdicts = append(verdicts, fmt.Sprintf("%s %d-%d", outcomeNames[v.Outcome], v.From, v.To))
		}
	}
	q.api.call("settle", strings.Join(verdicts, ", "), func() { q.Queue.Settle(all) }, nil)
}

func (q testQueues) Detach(s core.StreamID, c core.ConsumerID, done func(error)) {
	q.api.call("detach", "failed", func() { q.Queue.Detach(s, c, done) }, done)
}

func (q testQueues) DetachGracefully(s core.StreamID, c core.ConsumerID, done func(error)) {
	q.api.call("detach", "graceful", func() { q.Queue.DetachGracefully(s, c, done) }, done)
}

func (q testQueues) Inspect(s core.StreamID, done func(core.QueueInfo, error)) {
	q.api.call("inspect", "", func() { q.Queue.Inspect(s, done) }, failWith(done))
}

func (q testQueues) Purge(s core.PurgeAsk, done func(int64, error)) {
	q.api.call("purge", "", func() { q.Queue.Purge(s, done) }, failWith(done))
}
