package node

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"

	"trine/internal/core"
)

// askOver sends one HTTP request to a node's front ends.
func askOver(n *Node, to core.NodeID) (string, error) {
	h := http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return n.Call(to) }}}
	a, err := h.Get("http://there/who")
	if err != nil {
		return "", err
	}
	defer a.Body.Close()
	b, err := io.ReadAll(a.Body)
	return string(b), err
}

// answerQueries has a node say its id to whoever asks.
func answerQueries(t *testing.T, n *Node) {
	l := n.Queries()
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "node %d at %s", n.self.Node, r.URL.Path)
	})}
	ended := make(chan struct{})
	go func() { s.Serve(l); close(ended) }() // awaited below
	t.Cleanup(func() { s.Close(); <-ended })
}

// TestNodesAskEachOtherOnTheLinkPort: in both directions, with and without a secret, and the links stay.
func TestNodesAskEachOtherOnTheLinkPort(t *testing.T) {
	for _, text := range []string{"", "a secret of two nodes"} {
		a, b := pairOfGuarded(t, text)
		linked(t, a, b)
		if _, err := a.Call(2); core.KindOf(err) != core.Unavailable {
			t.Errorf("secret %q: a node that does not answer yet: %v", text, err)
		}
		answerQueries(t, a.Node)
		answerQueries(t, b.Node)
		for range 3 {
			if got, err := askOver(a.Node, 2); err != nil || got != "node 2 at /who" {
				t.Errorf("secret %q: %q, %v", text, got, err)
			}
			if got, err := askOver(b.Node, 1); err != nil || got != "node 1 at /who" {
				t.Errorf("secret %q: %q, %v", text, got, err)
			}
		}
		if _, err := a.Call(7); core.KindOf(err) != core.Unavailable {
			t.Errorf("secret %q: a node that nobody knows: %v", text, err)
		}
		b.queries.Close()
		if _, err := a.Call(2); core.KindOf(err) != core.Unavailable {
			t.Errorf("secret %q: a node that is stopping: %v", text, err)
		}
	}
}
