package links

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth"
	"trine/internal/util/prom"
)

// testCluster is three managers that share the metadata of one in-memory broker. Node 3 is a witness.
type testCluster struct {
	t        *testing.T
	broker   *fronttest.Broker
	events   *events.Events
	managers map[core.NodeID]*Manager
	servers  map[core.NodeID]*httptest.Server

	entered chan struct{} // receives when a runner begins the command "block"
	running atomic.Int32
	hung    atomic.Bool // runners do not report their status

	mu     sync.Mutex
	nodes  []core.NodeInfo
	status Status
}

type testCore struct {
	front.Core
	view testView
}

func (c testCore) Self() core.Peer        { return c.view.self }
func (c testCore) Cluster() front.Cluster { return c.view }

type testView struct {
	front.Cluster
	c    *testCluster
	self core.Peer
}

func (v testView) Nodes() []core.NodeInfo {
	v.c.mu.Lock()
	defer v.c.mu.Unlock()
	nodes := slices.Clone(v.c.nodes)
	for i := range nodes {
		nodes[i].Self = nodes[i].Peer == v.self
	}
	return nodes
}

func newTestCluster(t *testing.T) *testCluster {
	t.Parallel()
	b := fronttest.New(fronttest.Nodes(3), fronttest.RealTime())
	t.Cleanup(b.Close)
	c := &testCluster{t: t, broker: b, events: events.NewEvents(nil), nodes: slices.Clone(b.Cluster().Nodes()),
		managers: map[core.NodeID]*Manager{}, servers: map[core.NodeID]*httptest.Server{},
		entered: make(chan struct{}, 1), status: Status{Phase: "following", Connected: true}}
	c.nodes[2].Witness = true
	call := func(to core.NodeID) (net.Conn, error) { return net.Dial("tcp", c.servers[to].Listener.Addr().String()) }
	for _, n := range c.nodes {
		m := NewManager(Options{Core: testCore{b, testView{b.Cluster(), c, n.Peer}}, Call: call, Events: c.events,
			Log: slog.New(slog.DiscardHandler)})
		m.Register(Kafka, testDriver{c, n.Node})
		m.Register(Standby, testDriver{c, n.Node})
		c.managers[n.Node], c.servers[n.Node] = m, httptest.NewServer(m)
		t.Cleanup(c.servers[n.Node].Close)
		m.Start()
		t.Cleanup(func() { _ = m.Shutdown(context.Background()) })
	}
	return c
}

func (c *testCluster) edit(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

func (c *testCluster) eventually(what string, ok func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			c.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

var testSpec = Spec{Kind: Kafka, From: []string{"kafka://source:9092"}, Password: "first"}

// create creates the link "in", and returns the node that runs it and the other node that could.
func (c *testCluster) create() (running, other core.NodeID) {
	c.t.Helper()
	wantError(c.t, c.managers[3].Create(c.t.Context(), "in", testSpec, auth.Principal{}), "")
	running = c.whoami().Node
	return running, 3 - running
}

// identity is the result of the command "whoami".
type identity struct {
	Node   core.NodeID
	Config string
	User   string
	Tags   []string
	Claim  core.Change
}

func (c *testCluster) whoami() (id identity) {
	c.t.Helper()
	token, _ := oauth.DecodeToken([]byte(`{"name":"ops","scopes":["tag:administrator"]}`))
	result, err := c.managers[3].Command(c.t.Context(), "in", "whoami", nil, auth.Principal{User: "ops", Token: token})
	if err != nil || json.Unmarshal(result, &id) != nil {
		c.t.Fatalf("whoami: %s, %v", result, err)
	}
	return id
}

type testDriver struct {
	c    *testCluster
	node core.NodeID
}

func (testDriver) Create(_ context.Context, _ string, s Spec, _ auth.Principal) (json.RawMessage, []core.Change, error) {
	return marshal(s.Password), nil, nil
}

func (testDriver) Update(_ context.Context, _ Link, s Spec) (json.RawMessage, error) {
	return marshal(s.Password), nil
}

func (testDriver) Describe(Link) Status { return Status{Phase: "stored", Connected: true} }

func (d testDriver) Start(link Link, claim core.Change) Runner {
	d.c.running.Add(1)
	return testRunner{d, link, claim}
}

type testRunner struct {
	testDriver
	link  Link
	claim core.Change
}

func (r testRunner) Stop() { r.c.running.Add(-1) }

func (r testRunner) Status(ctx context.Context) (s Status, err error) {
	if r.c.hung.Load() {
		<-ctx.Done()
	}
	r.c.edit(func() { s = r.c.status })
	return s, ctx.Err()
}

func (r testRunner) Command(ctx context.Context, verb string, _ json.RawMessage, by auth.Principal) (any, error) {
	switch verb {
	case "whoami":
		return identity{r.node, string(r.link.Config), by.User, by.Token.Tags, r.claim}, nil
	case "block":
		r.c.entered <- struct{}{}
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return nil, core.Fail("run command", core.Invalid, "unknown command %q", verb)
}

func (r testRunner) Delete(_ context.Context, force bool) ([]core.Change, error) {
	if !force {
		return nil, Errorf(core.Conflict, "unfinished")
	}
	return []core.Change{{Key: "deleted", Value: []byte("yes")}}, nil
}

func TestCommandsReachTheRunnerWithTheirCaller(t *testing.T) {
	c := newTestCluster(t)
	c.create()
	if id := c.whoami(); id.Node == 3 || id.User != "ops" || !slices.Equal(id.Tags, []string{"administrator"}) {
		t.Errorf("the runner saw %+v", id)
	}
	_, err := c.managers[3].Command(t.Context(), "in", "dance", nil, auth.Principal{})
	if core.KindOf(err) != core.Invalid || Interrupted(err) || err.Error() != `run command: unknown command "dance"` {
		t.Errorf("got %v of kind %v", err, core.KindOf(err))
	}
	unsigned, err := http.Post(c.servers[1].URL+NodePath, "", strings.NewReader(`{"op":"delete","link":"in","force":true}`))
	if err != nil || unsigned.Body.Close() != nil || unsigned.StatusCode != http.StatusUnauthorized {
		t.Errorf("an unsigned request got %v, %v", unsigned, err)
	}
	wantError(t, c.managers[3].Delete(t.Context(), "in", false), "unfinished")
	wantError(t, c.managers[3].Delete(t.Context(), "in", true), "")
	c.eventually("the runner stops", func() bool { return c.running.Load() == 0 })
	if _, stored := c.broker.Cluster().Get("deleted"); !stored || c.managers[1].Node("in") != 0 || c.managers[1].List("") != nil {
		t.Error("the deletion is incomplete")
	}
	wantError(t, c.managers[3].Delete(t.Context(), "in", true), `link "in" not found`)
}

func TestLinkLeavesANodeThatMayNotRunIt(t *testing.T) {
	for name, leave := range map[string]func(*testCluster, core.NodeID){
		"drained":  func(c *testCluster, n core.NodeID) { c.edit(func() { c.nodes[n-1].Draining = true }) },
		"isolated": func(c *testCluster, n core.NodeID) { c.edit(func() { c.nodes[n-1].Doubted = true }) },
		"stopped":  func(c *testCluster, n core.NodeID) { _ = c.managers[n].Shutdown(context.Background()) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newTestCluster(t)
			first, second := c.create()
			oldClaim, blocked := c.whoami().Claim, make(chan error)
			go func() {
				_, err := c.managers[3].Command(t.Context(), "in", "block", nil, auth.Principal{})
				blocked <- err
			}()
			<-c.entered
			leave(c, first)
			if err := <-blocked; !Interrupted(err) {
				t.Errorf("the running command ended with %v", err)
			}
			if id := c.whoami(); id.Node != second || c.running.Load() != 1 {
				t.Errorf("%d runners, one on node %d; want only one on node %d", c.running.Load(), id.Node, second)
			}
			if err := c.managers[second].put(t.Context(), oldClaim); core.KindOf(err) != core.Conflict {
				t.Errorf("a change with the old claim got %v", err)
			}
		})
	}
}

func TestUpdateRestartsTheLinkWithANewClaim(t *testing.T) {
	c := newTestCluster(t)
	c.create()
	before := c.whoami()
	wantError(t, c.managers[3].Update(t.Context(), "in", Spec{Kind: Standby}), "kind cannot be changed")
	wantError(t, c.managers[3].Update(t.Context(), "in", Spec{Topics: []string{"a"}}), "selection")
	wantError(t, c.managers[3].Update(t.Context(), "in", Spec{Password: "second"}), "")
	if after := c.whoami(); after.Config != `"second"` || after.Claim.Expect == before.Claim.Expect {
		t.Errorf("before: %+v, after: %+v", before, after)
	}
}

func TestOnlyOneOfConcurrentExclusiveLinksIsCreated(t *testing.T) {
	c := newTestCluster(t)
	var wait sync.WaitGroup
	for i := range 24 {
		wait.Go(func() {
			link := Link{Name: fmt.Sprint("dr", i), Kind: Standby}
			if err := c.managers[core.NodeID(i%3+1)].Store(t.Context(), link); err != nil {
				wantError(t, err, "only link")
			}
		})
	}
	if wait.Wait(); len(c.managers[1].List(Standby)) != 1 {
		t.Errorf("stored %+v", c.managers[1].List(""))
	}
}

func TestLinkRecordsItsCreator(t *testing.T) {
	c := newTestCluster(t)
	wantError(t, c.managers[1].Create(t.Context(), "in", testSpec, auth.Principal{User: "ann", Identity: &auth.Identity{Backend: "ldap"}}), "")
	if link, _ := c.managers[1].Get("in"); link.Creator != "ann" || link.CreatorBackend != "ldap" {
		t.Errorf("got %+v", link)
	}
}

func TestInvalidLinksAreRefused(t *testing.T) {
	c := newTestCluster(t)
	create := func(name string, s Spec) error { return c.managers[1].Create(t.Context(), name, s, auth.Principal{}) }
	wantError(t, create("a b", testSpec), "invalid link name")
	wantError(t, create("in", Spec{Kind: "pulsar"}), "unknown kind")
	wantError(t, create("in", Spec{Kind: RabbitMQ}), "does not serve the protocol")
	wantError(t, create("in", Spec{Kind: Kafka}), "address of the source")
	wantError(t, create("in", Spec{Kind: Kafka, From: []string{"kafka://a:b@source"}}), "credentials")
	wantError(t, create("in", Spec{Kind: Kafka, From: testSpec.From, Topics: []string{"["}}), "malformed pattern")
}

func TestStatusOfAHungRunnerClaimsNothing(t *testing.T) {
	c := newTestCluster(t)
	node, _ := c.create()
	c.hung.Store(true)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	s, err := c.managers[3].Status(ctx, "in")
	if err != nil || !s.Stale || s.Connected || s.LagMs != -1 || s.Backlog != -1 || s.Phase != "stored" || s.Node != node ||
		!strings.Contains(s.Error, "not responding") {
		t.Errorf("got %+v, %v", s, err)
	}
}

func TestChangesAreReportedOnce(t *testing.T) {
	c := newTestCluster(t)
	c.create()
	c.edit(func() { c.status.Phase, c.status.Error = "draining", "connection refused" })
	for range 3 {
		c.whoami() // the worker looks at the status after each command
	}
	var texts []string
	for _, e := range c.events.Since(0, EventKind) {
		texts = append(texts, e.Text)
	}
	for _, want := range []string{"was created", "changed from following to draining", "is failing: connection refused"} {
		if n := strings.Count(strings.Join(texts, "\n"), want); n != 1 {
			t.Errorf("%d events contain %q: %q", n, want, texts)
		}
	}
}

func TestMetricsOmitWhatIsUnknown(t *testing.T) {
	c := newTestCluster(t)
	scrape := func(node core.NodeID) string {
		var page prom.Page
		wantError(t, c.managers[node].Metrics(t.Context(), nil, &page), "")
		return string(page.Text)
	}
	if page := scrape(1); page != "" {
		t.Errorf("without links:\n%s", page)
	}
	running, other := c.create()
	c.edit(func() { c.status.LagMs, c.status.Backlog, c.status.Objects = 1500, -1, []Object{{Problem: "diverged"}} })
	const labels = `{link="in",kind="kafka"`
	page := scrape(running)
	for sample, want := range map[string]bool{"lag_seconds" + labels + "} 1.5\n": true, "problems" + labels + "} 1\n": true,
		"phase" + labels + `,phase="following"} 1`: true, "connected" + labels + "} 1\n": true, "backlog_messages{": false} {
		if strings.Contains(page, "trine_link_"+sample) != want {
			t.Errorf("the presence of %q should be %v:\n%s", sample, want, page)
		}
	}
	if page := scrape(other); strings.Count(page, labels) != 1 || !strings.Contains(page, "trine_link_info"+labels) {
		t.Errorf("on the other node:\n%s", page)
	}
}
