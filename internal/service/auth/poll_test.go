package auth_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

// otherNode is node 2, which node 1 calls over pipes.
type otherNode struct {
	*auth.Nodes // of node 1
	meta        *authtest.Metadata
	response    string // to every request; empty for none
	requests    chan *http.Request
	open        atomic.Int32 // connections
}

var secondNode = core.NodeInfo{Peer: core.Peer{Node: 2}, Alive: true}

func rawResponse(status int, body string) string {
	return fmt.Sprintf("HTTP/1.1 %d Status\r\nContent-Length: %d\r\n\r\n%s", status, len(body), body)
}

func withOtherNode(t *testing.T, response string, test func(t *testing.T, n *otherNode)) {
	synctest.Test(t, func(t *testing.T) {
		n := &otherNode{meta: authtest.NewMetadata(t), response: response, requests: make(chan *http.Request, 10)}
		n.Nodes = auth.NewNodes(n.meta, func(core.NodeID) (net.Conn, error) {
			client, server := net.Pipe()
			n.open.Add(1)
			go n.serve(server)
			return client, nil
		})
		test(t, n)
		synctest.Wait()
		n.Close()
		synctest.Wait()
		authtest.Equal(t, "open connections", n.open.Load(), 0)
	})
}

func (n *otherNode) serve(conn net.Conn) {
	defer n.open.Add(-1)
	for reader := bufio.NewReader(conn); ; {
		r, err := http.ReadRequest(reader)
		if err != nil {
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(authtest.Must(io.ReadAll(r.Body))))
		if n.requests <- r; n.response != "" {
			_, _ = io.WriteString(conn, n.response) // the client may have given up
		}
	}
}

func TestAskReturnsOnlyCompleteSuccessfulResponses(t *testing.T) {
	for response, want := range map[string]string{rawResponse(200, "body"): "", rawResponse(299, "body"): "",
		rawResponse(300, "body"): "node 2 answered 300", "": "deadline exceeded",
		strings.TrimSuffix(rawResponse(200, "body"), "y"): "deadline exceeded", strings.TrimSuffix(rawResponse(500, "body"), "y"): "deadline exceeded"} {
		withOtherNode(t, response, func(t *testing.T, n *otherNode) {
			body, err := n.Ask(t.Context(), secondNode, "GET", "/")
			if authtest.Error(t, response, err, want); err == nil {
				authtest.Equal(t, "body", string(body), "body")
			}
		})
	}
	withOtherNode(t, rawResponse(200, ""), func(t *testing.T, n *otherNode) {
		authtest.Error(t, "invalid method", authtest.ErrorOf(n.Ask(t.Context(), secondNode, "NOT VALID", "/")), "invalid method")
		n.meta.PutErr = errNoLeader
		authtest.Error(t, "without a secret", authtest.ErrorOf(n.Ask(t.Context(), secondNode, "GET", "/")), "no leader")
		n.meta.PutErr = nil
		authtest.Error(t, "prepare", n.Prepare(t.Context()), "")
		n.meta.PutErr = errNoLeader
		authtest.Must(n.Ask(t.Context(), secondNode, "GET", "/"))
		n.meta.SetNodes(core.NodeInfo{Peer: core.Peer{Node: 1}, Self: true, Health: core.Health{Unreachable: []core.NodeID{2}}})
		authtest.Error(t, "unreachable", authtest.ErrorOf(n.Ask(t.Context(), secondNode, "GET", "/")), "node 1 cannot reach node 2")
	})
}

func TestSignatureCoversTheRequestForAMinute(t *testing.T) {
	withOtherNode(t, rawResponse(200, ""), func(t *testing.T, n *otherNode) {
		post := func(path, body string) *http.Request {
			_ = authtest.Must(n.Post(t.Context(), secondNode, path, []byte(body))).Body.Close()
			return <-n.requests
		}
		signedBody := func(r *http.Request) bool {
			_, ok := n.SignedBody(r)
			return ok
		}
		for i, alter := range []func(*http.Request){
			func(r *http.Request) { r.Method = "PUT" },
			func(r *http.Request) { r.URL.Path = "/other" },
			func(r *http.Request) { r.URL.RawQuery += "&x" },
			func(r *http.Request) { r.Header.Del("Trine-Node") },
			func(r *http.Request) { r.Body = io.NopCloser(iotest.ErrReader(io.ErrUnexpectedEOF)) },
		} {
			r := post("/path", "")
			authtest.Equal(t, "unaltered", signedBody(r), true)
			alter(r)
			authtest.Equal(t, fmt.Sprint("alteration ", i), signedBody(r), false)
		}
		r := post("/path?a=b", "body")
		authtest.Equal(t, "parameter", r.URL.Query().Get("a"), "b")
		time.Sleep(time.Minute)
		authtest.Equal(t, "after a minute", n.Signed(r), true)
		time.Sleep(time.Millisecond)
		authtest.Equal(t, "later", n.Signed(r), false)

		n.meta.Store(core.Change{Key: nodeSecretKey, Value: []byte{}}) // the key that a missing secret would result in
		r = post("/path", "")
		n.meta.Store(core.Change{Key: nodeSecretKey})
		authtest.Equal(t, "without a secret", n.Signed(r), false)
	})
}

func TestPollGivesUpWhenTheNodeCannotAnswer(t *testing.T) {
	const unreachable, timeout, stalled = "node 2 is unreachable", "deadline exceeded", "its disk is stalled"
	second, third := []core.NodeID{2}, []core.NodeID{3}
	for i, c := range []struct {
		change func(self, asked, other *core.NodeInfo)
		wait   time.Duration
		err    string
	}{
		{func(_, _, _ *core.NodeInfo) {}, 2 * time.Second, timeout},
		{func(self, _, other *core.NodeInfo) {
			self.Health = core.Health{Unreachable: third, Unheard: third}
			other.Alive, other.Health = false, core.Health{Unreachable: second, Unheard: second, Isolated: true, Disk: core.DiskStalled}
		}, 2 * time.Second, timeout},
		{func(self, _, _ *core.NodeInfo) { self.Health.Unreachable = second }, 0, unreachable},
		{func(self, _, _ *core.NodeInfo) { self.Health.Unheard = second }, time.Second, unreachable},
		{func(_, asked, _ *core.NodeInfo) { asked.Alive = false }, 0, unreachable},
		{func(_, asked, _ *core.NodeInfo) { asked.Health.Isolated = true }, 400 * time.Millisecond, unreachable},
		{func(_, asked, _ *core.NodeInfo) { asked.Health.Disk = core.DiskStalled }, 400 * time.Millisecond, stalled},
	} {
		withOtherNode(t, "", func(t *testing.T, n *otherNode) {
			nodes := []core.NodeInfo{{Peer: core.Peer{Node: 1}, Alive: true, Self: true}, secondNode, {Peer: core.Peer{Node: 3}, Alive: true}}
			c.change(&nodes[0], &nodes[1], &nodes[2])
			n.meta.SetNodes(nodes...)
			what := fmt.Sprint("case ", i) // the context never ends, so the test fails if Poll leaves a goroutine behind
			authtest.Equal(t, what, elapsed(func() {
				authtest.Error(t, what, authtest.ErrorOf(n.Poll(context.Background(), secondNode, "/")), c.err)
			}), c.wait)
		})
	}
}

func TestHTTPListenerIsUsedOnlyForAnEarlierRelease(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	address, earlier := server.Listener.Addr().String(), &core.Error{Kind: core.NotExist}
	_, port, _ := net.SplitHostPort(address)
	for _, c := range []struct {
		call          error
		address, want string
	}{{earlier, address, ""}, {errors.New("link is down"), address, "link is down"}, {earlier, "", "has no HTTP listener"},
		{earlier, ":" + port, "does not advertise a host"}} {
		meta, to := authtest.NewMetadata(t), secondNode
		to.Addresses = map[string]string{auth.HTTPName: c.address}
		meta.SetNodes(core.NodeInfo{Self: true}, to)
		n := auth.NewNodes(meta, func(core.NodeID) (net.Conn, error) { return nil, c.call })
		response, err := n.Post(t.Context(), to, "/", nil)
		if authtest.Error(t, c.address, err, c.want); err == nil {
			_ = response.Body.Close()
		}
		n.Close()
	}
}
