package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/fronttest"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
	"trine/internal/service/monitor"
)

// call is one request of a Server to its node, to another node, or to Kafka's coordinators.
type call struct {
	verb, name string
	arg        any
}

func (c call) String() string { return strings.TrimSpace(c.verb + " " + c.name) }

// Results of testCluster.before.
var (
	errRefused  error = core.Fail("test", core.Unavailable, "refused")
	errRejected error = core.Fail("test", core.Invalid, "rejected")
	errLost     error = core.Fail("test", core.Unknown, "response lost") // the call has its effect
	errSilent   error = core.Fail("test", core.Unknown, "no response")   // the call is never answered
)

// testCluster is a Server whose calls a test can observe and fail. Its helper methods bypass these hooks.
type testCluster struct {
	front.Core
	broker *fronttest.Broker // nil for a real node
	t      *testing.T
	s      *Server
	log    authtest.Log
	events *events.Events
	keys   sync.Map // of all documents that were ever written

	readMax int                        // if set, the size of all reads
	before  func(c call) error         // runs one at a time, and must not sleep
	after   func(c call, response any) // can edit the response through its pointer

	mu      sync.Mutex
	gate    *auth.Gate
	calls   []call
	offsets map[string]monitor.Progress // what Kafka's coordinators have, by "group topic/partition"
	resumes bool                        // the Server watches for pending offsets
}

// newCluster returns an in-memory cluster of three nodes. Call it in the virtual time of synctest.
func newCluster(t *testing.T) *testCluster {
	b := fronttest.New(fronttest.Nodes(3))
	t.Cleanup(b.Close)
	c := serve(t, b)
	t.Cleanup(synctest.Wait) // a canceled request must not open a connection after the Server is closed
	c.broker = b
	c.editNodes(func(n *core.NodeInfo) { n.Newest = core.ClusterVersion })
	c.put(doc("nodes/secret", "secret"))
	return c
}

func serve(t *testing.T, node front.Core) *testCluster {
	c := &testCluster{Core: node, t: t, offsets: map[string]monitor.Progress{}}
	c.start()
	t.Cleanup(func() { c.s.Close() })
	return c
}

func (c *testCluster) start() {
	c.mu.Lock() // the Server makes calls at once, and their hooks can read c.s
	defer c.mu.Unlock()
	c.s = New(hookedNode{c.Core, c}, Options{Release: "1.2.3", Log: slog.New(&c.log), Offsets: c.setOffsets, Call: c.dial})
}

// resume replaces the Server by one that applies pending offsets. The first one does not, because a goroutine that
// waits for Server.committing would stop the virtual time.
func (c *testCluster) resume() {
	c.s.Close()
	c.resumes = true
	c.start()
	synctest.Wait()
}

// inVirtualTime runs a test for each row of a table.
func inVirtualTime[Row any](t *testing.T, rows map[string]Row, test func(*testing.T, Row)) {
	for name, row := range rows {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, row) }) })
	}
}

// expect compares the default formats of two values.
func expect(t *testing.T, what, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%v:\n got %v\nwant %v", what, got, want)
	}
}

func (c *testCluster) begin(what call) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls = append(c.calls, what); c.before == nil {
		return nil
	}
	return c.before(what)
}

// atCall has the n-th call from now on return the result of f. The call is stored in the returned value.
func (c *testCluster) atCall(n int, f func() error) *call {
	synctest.Wait() // the background work of an earlier step must not count
	reached := new(call)
	c.before = func(what call) error {
		if n--; n != 0 {
			return nil
		}
		*reached = what
		return f()
	}
	return reached
}

// fail fails the first calls that begin with prefix, or all of them if times is negative.
func (c *testCluster) fail(prefix string, times int, err error) {
	synctest.Wait() // as in atCall
	c.before = func(what call) error {
		if times == 0 || !strings.HasPrefix(what.String(), prefix) {
			return nil
		}
		times--
		return err
	}
}

// called returns the calls that begin with prefix.
func (c *testCluster) called(prefix string) []call {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.calls), func(what call) bool { return !strings.HasPrefix(what.String(), prefix) })
}

var stagingPrefix = regexp.MustCompile(`^restore/\w+/\d+/`)

func (c *testCluster) nameOf(id core.StreamID) string {
	for _, st := range c.Streams().List("") {
		if st.ID == id {
			return stagingPrefix.ReplaceAllString(st.Name, "")
		}
	}
	return ""
}

func intercept[Arg, T any](c *testCluster, verb, name string, arg Arg, do func(Arg, func(T, error)), done func(T, error)) {
	var none T
	switch err := c.begin(call{verb, name, arg}); err {
	case nil:
		do(arg, func(v T, err error) {
			if c.after != nil {
				c.after(call{verb, name, arg}, &v)
			}
			done(v, err)
		})
	case errSilent:
	case errLost:
		do(arg, func(T, error) { done(none, err) })
	default:
		done(none, err)
	}
}

// interceptDone is intercept for a callback whose only result is an error.
func interceptDone(c *testCluster, verb, name string, arg any, do func(func(error)), done func(error)) {
	intercept(c, verb, name, arg, func(_ any, done func(int, error)) { do(func(err error) { done(0, err) }) },
		func(_ int, err error) { done(err) })
}

type (
	hookedNode struct {
		front.Core
		c *testCluster
	}
	hookedMetadata struct {
		front.Cluster
		c *testCluster
	}
	hookedLog struct {
		front.Log
		c *testCluster
	}
	hookedStreams struct {
		front.Streams
		c *testCluster
	}
	hookedQueue struct {
		front.Queue
		c *testCluster
	}
)

func (n hookedNode) Cluster() front.Cluster { return hookedMetadata{n.Core.Cluster(), n.c} }
func (n hookedNode) Log() front.Log         { return hookedLog{n.Core.Log(), n.c} }
func (n hookedNode) Streams() front.Streams { return hookedStreams{n.Core.Streams(), n.c} }
func (n hookedNode) Queue() front.Queue     { return hookedQueue{n.Core.Queue(), n.c} }

func (n hookedNode) KeepSettled(d core.Time, done func(error)) { done(n.c.begin(call{"keep", "", d})) }

func (n hookedNode) Documents(prefix string) []core.Document {
	all := n.c.documents(prefix)
	if prefix == "" {
		_ = n.c.begin(call{verb: "documents"})
	}
	return all
}

func (m hookedMetadata) Put(cs []core.Change, done func(core.Revision, error)) {
	verb := "put"
	if m.c.remember(cs); cs[0].Key == lockKey && bytes.HasPrefix(cs[0].Value, []byte(staging)) {
		verb = "commit"
	}
	intercept(m.c, verb, cs[0].Key, cs, m.Cluster.Put, done)
}

func (m hookedMetadata) Sync(done func(error)) {
	interceptDone(m.c, "sync", "", nil, m.Cluster.Sync, done)
}

func (m hookedMetadata) Watch(prefix string, changed func([]core.Document)) {
	if m.c.resumes {
		m.Cluster.Watch(prefix, changed)
	}
}

func (s hookedStreams) Track(r core.TrackRequest, done func(core.Tracking, error)) {
	intercept(s.c, "track", s.c.nameOf(r.Stream), r, s.Streams.Track, done)
}

func (q hookedQueue) Adopt(a core.Adoption, done func(error)) {
	interceptDone(q.c, "adopt", q.c.nameOf(a.Stream), a, func(done func(error)) { q.Queue.Adopt(a, done) }, done)
}

func (l hookedLog) Trim(t core.Trim, done func(core.Offset, error)) {
	intercept(l.c, "trim", l.c.nameOf(t.Stream), t, l.Log.Trim, done)
}

func (l hookedLog) Find(f core.Find, done func(core.Found, error)) {
	intercept(l.c, "find", l.c.nameOf(f.Stream), f, l.Log.Find, done)
}

func (l hookedLog) Survey(a core.SurveyAsk, done func(core.Survey, error)) {
	intercept(l.c, "survey", l.c.nameOf(a.Stream), a, l.Log.Survey, done)
}

func (l hookedLog) Figures(done func([]core.Figures)) {
	intercept(l.c, "figures", "", 0, func(_ int, done func([]core.Figures, error)) {
		l.Log.Figures(func(all []core.Figures) { done(all, nil) })
	}, func(all []core.Figures, _ error) { done(all) })
}

func (l hookedLog) Read(r core.Read, done func([]core.ReadAnswer)) {
	intercept(l.c, "read", l.c.nameOf(r.Parts[0].Stream), r, func(r core.Read, done func(core.ReadAnswer, error)) {
		r.BytesMax = cmp.Or(l.c.readMax, r.BytesMax)
		l.Log.Read(r, func(as []core.ReadAnswer) { done(as[0], as[0].Err) })
	}, func(a core.ReadAnswer, err error) {
		a.Err = err
		done([]core.ReadAnswer{a})
	})
}

func (l hookedLog) Append(as []core.Append) {
	as = slices.Clone(as)
	intercept(l.c, "append", l.c.nameOf(as[0].Stream), as, func(as []core.Append, done func([]error, error)) {
		done(l.c.append(as...), nil)
	}, func(errs []error, err error) {
		for i, a := range as {
			if errs != nil {
				err = errs[i]
			}
			a.To.Appended(a.Token, core.Appended{}, err)
		}
	})
}

func (c *testCluster) setOffsets(_ context.Context, _ sharing.Protocol, group string, at []monitor.Progress) error {
	err := c.begin(call{"offsets", group, at})
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range at {
		if err == nil || err == errLost {
			c.offsets[fmt.Sprintf("%s %s/%d", group, p.Topic, p.Partition)] = p
		}
	}
	return err
}

// dial connects to another node. That node has the same Server, unless a hook returns an error.
func (c *testCluster) dial(to core.NodeID) (net.Conn, error) {
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		for in := bufio.NewReader(server); ; {
			r, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			w := httptest.NewRecorder()
			if c.begin(call{"ask", fmt.Sprint(to, " ", strings.TrimPrefix(r.URL.Path, Path)), r}) != nil {
				w.WriteHeader(http.StatusBadGateway)
			} else {
				c.s.ServeHTTP(w, r)
			}
			response := w.Result()
			response.ContentLength = int64(w.Body.Len())
			_ = response.Write(server)
		}
	}()
	return client, nil
}

// Now returns the time of the test, which passes during retries.
func (hookedMetadata) Now() core.Now { return front.SystemClock()() }
