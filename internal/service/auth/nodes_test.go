package auth_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
)

// behind is a node that has not heard of any document until it asks what is current.
type behind struct {
	front.Cluster
	current atomic.Bool
}

func (b *behind) Get(key string) (core.Document, bool) {
	if !b.current.Load() {
		return core.Document{}, false
	}
	return b.Cluster.Get(key)
}

func (b *behind) Sync(done func(error)) {
	b.current.Store(true)
	b.Cluster.Sync(done)
}

// TestTheFirstQuestionBetweenNodesIsAnswered: the asking node draws the secret that it signs with, and the one that is
// asked has not heard of it yet.
func TestTheFirstQuestionBetweenNodesIsAnswered(t *testing.T) {
	b := fronttest.New()
	t.Cleanup(b.Close)
	asked := auth.NewNodes(&behind{Cluster: b.Cluster()}, nil)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !asked.Signed(r) {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	t.Cleanup(s.Close)
	r := httptest.NewRequest(http.MethodGet, s.URL, nil)
	r.Header.Set("Trine-Node", "1 00")
	if asked.Signed(r) {
		t.Error("a signature is taken before there is a secret")
	}
	to := core.NodeInfo{Addresses: map[string]string{auth.HTTPName: strings.TrimPrefix(s.URL, "http://")}}
	for _, asking := range []front.Cluster{b.Cluster(), &behind{Cluster: b.Cluster()}} { // the second draws one in vain
		n := auth.NewNodes(asking, nil)
		t.Cleanup(n.Close)
		if _, err := n.Ask(t.Context(), to, http.MethodGet, "/"); err != nil {
			t.Error(err)
		}
	}
}

// TestANodeDoesNotTakeItselfForAnother: HTTP listeners that only their own hosts reach have the same address on all of them.
func TestANodeDoesNotTakeItselfForAnother(t *testing.T) {
	b := fronttest.New()
	t.Cleanup(b.Close)
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(s.Close)
	at := map[string]string{auth.HTTPName: strings.TrimPrefix(s.URL, "http://")}
	n := auth.NewNodes(&alone{b.Cluster(), at}, nil)
	t.Cleanup(n.Close)
	if _, err := n.Ask(t.Context(), core.NodeInfo{Peer: core.Peer{Node: 2}, Addresses: at}, http.MethodGet, "/"); err == nil {
		t.Error("it has answered itself")
	}
}

// alone is a cluster that knows of its own node only.
type alone struct {
	front.Cluster
	at map[string]string
}

func (a *alone) Nodes() []core.NodeInfo {
	return []core.NodeInfo{{Self: true, Addresses: a.at}}
}
