package driver

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/standby"
)

func TestExecutorRunsFunctionsInOrderAndOneAtATime(t *testing.T) {
	const posters, each = 4, 2000
	var e executor
	var last [posters]int // without a lock, so the race detector finds concurrent calls
	var finished sync.WaitGroup
	finished.Add(posters * each)
	for p := range posters {
		go func() {
			for n := 1; n <= each; n++ {
				e.post(func() {
					if last[p]++; last[p] != n {
						t.Errorf("function %d ran as number %d", n, last[p])
					}
					e.post(finished.Done)
				})
			}
		}()
	}
	finished.Wait()
}

func TestLateCallbackIsReplacedByATimeout(t *testing.T) {
	e := &env{post: new(executor).post}
	results := make(chan error, 2)
	callback := errorWithDeadline(e, "sync", time.Millisecond, func(err error) { results <- err })
	if err := <-results; core.KindOf(err) != core.Unknown {
		t.Errorf("got %v, want an unknown outcome", err)
	}
	callback(nil)
	e.post(func() { results <- io.EOF })
	if err := <-results; err != io.EOF {
		t.Errorf("the callback ran again with %v", err)
	}
}

func TestCredentialIsBoundToBothClustersAndTheDirection(t *testing.T) {
	c := config{Site: 1, PeerSite: 2, Secret: []byte("secret")}
	other := config{Secret: []byte("other")}
	if !c.accepts(c.credential(2, 1)) {
		t.Error("the peer was refused")
	}
	for _, header := range []string{"", c.credential(1, 2), c.credential(3, 1), c.credential(2, 3), other.credential(2, 1)} {
		if c.accepts(header) {
			t.Errorf("accepted %q", header)
		}
	}
	if corrupt := (config{}); corrupt.accepts(corrupt.credential(0, 0)) {
		t.Error("a link without a secret accepted a request")
	}
}

func newCaller(t *testing.T, handlers ...http.HandlerFunc) *caller {
	client := &peerClient{http: &http.Client{}, budget: socket.NewBudget(socket.NodeBytesMax)}
	for _, handler := range handlers {
		server := httptest.NewServer(handler)
		t.Cleanup(server.Close)
		client.urls = append(client.urls, server.URL)
	}
	return &caller{client: client, route: controlRoute}
}

func TestCallerStaysWithTheNodeThatAnswers(t *testing.T) {
	var failures atomic.Int32
	c := newCaller(t, func(w http.ResponseWriter, _ *http.Request) {
		failures.Add(1)
		respond(w, nil, errNotRunning)
	}, func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		respond(w, body, err)
	})
	request := strings.Repeat("x", 5*chunkBytes)
	for range 3 {
		if response, err := c.call(t.Context(), []byte(request)); err != nil || string(response) != request {
			t.Fatalf("got %d bytes and %v", len(response), err)
		}
	}
	if n := failures.Load(); n != 1 {
		t.Errorf("the failing node was asked %d times", n)
	}
}

func TestCallerRefusesBadResponses(t *testing.T) {
	announce := func(length int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", strconv.Itoa(length))
			_, _ = w.Write([]byte("short"))
		}
	}
	if _, err := newCaller(t, announce(responseBytesMax+1)).call(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "exceeds") {
		t.Errorf("oversized response: got %v", err)
	}
	if _, err := newCaller(t, announce(100)).call(t.Context(), nil); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("truncated response: got %v", err)
	}
}

func TestProbesRefuseLargeResponses(t *testing.T) {
	c := newCaller(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, 4*probeBytesMax)) })
	for _, c.route = range []string{stateRoute, identifyRoute, registerRoute} {
		if _, err := c.call(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "exceeds") {
			t.Errorf("%s: got %v", c.route, err)
		}
	}
}

func TestGateFollowsThePhase(t *testing.T) {
	selection, reads := config{Topics: []string{"a"}}, config{ServeReads: true}
	for _, c := range []struct {
		phase    standby.Phase
		config   config
		peerTerm int64
		readOnly bool
		serves   bool
	}{
		{phase: standby.Primary, peerTerm: 1, serves: true},
		{phase: standby.Primary, peerTerm: 2},
		{phase: standby.Primary, readOnly: true}, // a switch was just canceled
		{phase: standby.Yielding},
		{phase: standby.TakingOver},
		{phase: standby.Standby},
		{phase: standby.Standby, config: reads, peerTerm: 2, readOnly: true, serves: true},
		{phase: standby.Fenced, config: reads},
		{phase: standby.Fenced, config: selection, peerTerm: 2, serves: true},
		{phase: standby.Primary, config: selection, peerTerm: 2}, // its streams are not fenced yet
	} {
		g := gate{peerTerm: c.peerTerm}
		reason := g.refusal(&localLink{config: c.config, state: standby.State{Phase: c.phase, Term: 1}, readOnly: c.readOnly})
		if (reason == "") != c.serves {
			t.Errorf("%+v: the refusal is %q", c, reason)
		}
	}
}

func TestDocumentsHaveNamesThatUsersKnow(t *testing.T) {
	for key, want := range map[string]string{
		"gate/permission/app/%2F":        "permissions of user app in virtual host /",
		"amqp/b/%2F/events/q/jobs/a%2Fb": `binding from exchange events to jobs with key "a/b" in virtual host /`,
		"amqp/r/shop/shovel/move":        "shovel move in virtual host shop",
		"kafka/producers":                "internal setting kafka/producers",
	} {
		if got, _ := describeDocument(key); got != want {
			t.Errorf("%s: got %q, want %q", key, got, want)
		}
	}
}
