package admin

import (
	"crypto/rand"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
)

func ask(t *testing.T, at, method, path, body string) (int, string) {
	t.Helper()
	return askAs(t, "guest", at, method, path, body)
}

// askAs asks as a user whose password is its name; nobody gives none.
func askAs(t *testing.T, user, at, method, path, body string) (int, string) {
	t.Helper()
	r, err := http.NewRequest(method, at+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if user != "" {
		r.SetBasicAuth(user, user)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

// begun gives the handler of a node that serves, and its address.
func begun(t *testing.T, b *fronttest.Broker) string {
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost})
	if err != nil {
		t.Fatal(err)
	}
	a := New(slog.New(slog.DiscardHandler))
	a.ServeBulk("kafka", plainProducer{log: b.Log()})
	a.Begin(b, g, nil)
	t.Cleanup(a.End)
	s := httptest.NewServer(a)
	t.Cleanup(s.Close)
	return s.URL
}

func TestANodeIsAliveBeforeItIsReadyAndReadyNoLongerWhenItEnds(t *testing.T) {
	a := New(slog.New(slog.DiscardHandler))
	s := httptest.NewServer(a)
	defer s.Close()
	b := fronttest.New()
	defer b.Close()
	want := func(when string, live, ready int, metric string) {
		t.Helper()
		if code, _ := askAs(t, "", s.URL, "GET", "/livez", ""); code != live {
			t.Errorf("%s: livez %d", when, code)
		}
		if code, _ := askAs(t, "", s.URL, "GET", "/readyz", ""); code != ready {
			t.Errorf("%s: readyz %d", when, code)
		}
		if _, text := askAs(t, "", s.URL, "GET", "/metrics", ""); !strings.Contains(text, metric) {
			t.Errorf("%s: metrics lack %q", when, metric)
		}
	}
	want("before", 200, 503, "trine_node_serving 0")
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost})
	if err != nil {
		t.Fatal(err)
	}
	a.Begin(b, g, nil)
	want("serving", 200, 200, "trine_node_serving 1")
	a.End()
	want("ending", 200, 503, "trine_node_serving 0")
}

func TestStreamsAreListedDescribedAndAltered(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	at := begun(t, b)
	made := make(chan error, 1)
	b.Streams().Define(core.Definition{Name: "x/1", Policy: core.Mirror(3, core.FlushLazy)},
		func(_ *core.Stream, err error) { made <- err })
	if err := <-made; err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		method, path, body string
		code               int
		want               string
	}{
		{"GET", "/api/trine/v1/nodes", "", 200, `"self": true`},
		{"GET", "/api/trine/v1/streams?prefix=x/", "", 200, `"name": "x/1"`},
		{"GET", "/api/trine/v1/streams?prefix=y", "", 200, "[]"},
		{"GET", "/api/trine/v1/streams?name=x/2", "", 404, `"kind": "not found"`},
		{"PATCH", "/api/trine/v1/streams?name=x/1", `{"mode":"insync"}`, 200, `"min_in_sync": 2`},
		{"PATCH", "/api/trine/v1/streams?name=x/1", `{"mode":"fast"}`, 400, "unknown mode"},
		{"PATCH", "/api/trine/v1/streams?name=x/1", `{"copies":9}`, 400, "does not match any supported mode"},
		{"PATCH", "/api/trine/v1/streams?name=x/1", `{"colour":1}`, 400, "unknown field"},
		{"PATCH", "/api/trine/v1/streams?name=x/1", `{"flush":"often"}`, 400, "use each or lazy"},
		{"PATCH", "/api/trine/v1/streams?name=x/1", `"` + strings.Repeat("x", 2<<20), 413, "too large"},
		{"POST", "/api/trine/v1/move?name=x/1", `{"nodes":[]}`, 400, "must not be empty"},
		{"DELETE", "/api/trine/v1/streams?name=x/1", "", 405, ""},
	} {
		code, text := ask(t, at, c.method, c.path, c.body)
		if code != c.code || !strings.Contains(text, c.want) {
			t.Errorf("%s %s: %d %s", c.method, c.path, code, text)
		}
	}
	_, text := ask(t, at, "GET", "/api/trine/v1/streams?name=x/1", "")
	var got []health.Stream
	if err := json.Unmarshal([]byte(text), &got); err != nil || got[0].Mode != "insync" {
		t.Errorf("%v, %s", err, text)
	}
}

func TestWhoReadsMonitorsAndWhoAltersAdministers(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	at := begun(t, b)
	var users []core.Change
	for name, tags := range map[string][]string{"boss": {auth.AdministratorTag}, "eye": {auth.MonitoringTag},
		"clerk": {"management"}, "app": nil} {
		c, err := auth.PutUser(auth.Account{Name: name, Tags: tags}, name, auth.MinHashCost, rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		users = append(users, c)
	}
	b.Cluster().Put(users, func(core.Revision, error) {})
	b.Streams().Define(core.Definition{Name: "x/1", Policy: core.Mirror(3, core.FlushLazy)},
		func(*core.Stream, error) {})
	b.Idle()
	for _, c := range []struct {
		user         string
		read, change int
	}{
		{"guest", 200, 200}, // from this machine
		{"boss", 200, 200},
		{"eye", 200, 403},
		{"clerk", 403, 403},
		{"app", 403, 403},
		{"nobody", 401, 401},
		{"", 401, 401},
	} {
		for _, path := range []string{"nodes", "streams", "streams?name=x/1&ends=all"} {
			if code, text := askAs(t, c.user, at, "GET", "/api/trine/v1/"+path, ""); code != c.read {
				t.Errorf("%q reads %s: %d %s", c.user, path, code, text)
			}
		}
		code, text := askAs(t, c.user, at, "PATCH", "/api/trine/v1/streams?name=x/1", `{"mode":"insync"}`)
		if code != c.change {
			t.Errorf("%q alters: %d %s", c.user, code, text)
		}
		code, text = askAs(t, c.user, at, "POST", "/api/trine/v1/move?name=x/1", `{"nodes":[1]}`)
		if code != c.change {
			t.Errorf("%q moves: %d %s", c.user, code, text)
		}
	}
}

// TestAnotherNodeReadsWithoutAUser: it asks for one that it has let in itself, whose
// address is not the one that its request comes from.
func TestAnotherNodeReadsWithoutAUser(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	at := begun(t, b)
	nodes := auth.NewNodes(b.Cluster(), nil)
	defer nodes.Close()
	there := core.NodeInfo{Addresses: map[string]string{Name: strings.TrimPrefix(at, "http://")}}
	if _, err := nodes.Ask(t.Context(), there, "GET", "/api/trine/v1/streams?ends=1"); err != nil {
		t.Error(err)
	}
	if _, err := nodes.Ask(t.Context(), there, "POST", "/api/trine/v1/move?name=x"); err == nil {
		t.Error("a node may alter nothing for a user of whom it does not tell")
	}
	other := fronttest.New()
	defer other.Close()
	stranger := auth.NewNodes(other.Cluster(), nil)
	defer stranger.Close()
	if _, err := stranger.Ask(t.Context(), there, "GET", "/api/trine/v1/nodes"); err == nil {
		t.Error("a node of another cluster was let in")
	}
}

// TestThePortOfNodesAnswersNodesAlone: logins count at the HTTP listener, which may be
// open to fewer.
func TestThePortOfNodesAnswersNodesAlone(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	a := New(slog.New(slog.DiscardHandler))
	s := httptest.NewServer(a.ForNodes())
	defer s.Close()
	nodes := auth.NewNodes(b.Cluster(), func(core.NodeID) (net.Conn, error) {
		return net.Dial("tcp", s.Listener.Addr().String())
	})
	defer nodes.Close()
	const path = "/api/trine/v1/nodes"
	if _, err := nodes.Ask(t.Context(), core.NodeInfo{}, "GET", path); err == nil {
		t.Error("a node answers before it serves")
	}
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost})
	if err != nil {
		t.Fatal(err)
	}
	a.Begin(b, g, nil)
	if got, err := nodes.Ask(t.Context(), core.NodeInfo{}, "GET", path); err != nil ||
		!strings.Contains(string(got), `"self":true`) {
		t.Errorf("another node: %s, %v", got, err)
	}
	for _, at := range []string{path, "/metrics", "/livez"} {
		if code, text := ask(t, s.URL, "GET", at, ""); code != http.StatusUnauthorized {
			t.Errorf("%s for a user: %d %s", at, code, text)
		}
	}
}
