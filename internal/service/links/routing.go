package links

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth"
	"trine/internal/service/httpjson"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

// NodePath is where a Manager serves the other nodes of its cluster.
const NodePath = "/api/trine/v1/node/links"

const responseMax = 64 << 20

// A request waits up to placementTimeout for a link that is starting or moving.
const (
	placementTimeout = 15 * time.Second
	retryInterval    = 25 * time.Millisecond
)

// The operations of a call.
const (
	opStatus  = "status"
	opCommand = "command"
	opDelete  = "delete"
	opSend    = "send"
	opNode    = "node"
)

// call is a request to the Manager of a node. It is sent as one line of JSON, followed by the body.
type call struct {
	Op    string     `json:"op"`
	Link  string     `json:"link,omitempty"`
	Kind  Kind       `json:"kind,omitempty"`
	Verb  string     `json:"verb,omitempty"`
	Force bool       `json:"force,omitempty"`
	By    *principal `json:"by,omitempty"`

	body []byte
}

// callError is the response to a call that failed.
type callError struct {
	Kind core.Kind `json:"kind"`
	Text string    `json:"text"`

	Interrupted bool `json:"interrupted,omitempty"`
}

// principal is an auth.Principal in a call.
type principal struct {
	User  string          `json:"user"`
	Addr  netip.Addr      `json:"addr"`
	Shown bool            `json:"certificate,omitempty"`
	Token json.RawMessage `json:"token,omitempty"`

	Identity *auth.Identity `json:"identity,omitempty"`
	Authn    *auth.Identity `json:"authn,omitempty"`
}

func encodePrincipal(p auth.Principal) *principal {
	encoded := &principal{User: p.User, Addr: p.Addr, Shown: p.Shown, Identity: p.Identity, Authn: p.Authn}
	if p.Token != nil {
		encoded.Token = p.Token.Encode()
	}
	return encoded
}

func (p *principal) decode() (decoded auth.Principal, err error) {
	if p == nil {
		return decoded, Errorf(core.Invalid, "the command has no caller")
	}
	decoded = auth.Principal{User: p.User, Addr: p.Addr, Shown: p.Shown, Authn: p.Authn}
	if p.Identity != nil {
		decoded.User, decoded.Identity = p.Identity.Name, p.Identity
	}
	if p.Token != nil {
		decoded.Token, err = oauth.DecodeToken(p.Token)
	}
	return decoded, err
}

// route passes a call to the node that runs its link.
func (m *Manager) route(ctx context.Context, c call) ([]byte, error) {
	unplaced := Errorf(core.Unavailable, "no node runs link %q; run trine status to check the nodes", c.Link)
	for deadline := uptime.Now().Add(placementTimeout); uptime.Now().Before(deadline); {
		if _, err := m.find(ctx, c.Link); err != nil {
			return nil, err
		}
		if node := m.Node(c.Link); node != 0 {
			if response, err := m.callOn(ctx, node, c); !errors.Is(err, errNotHere) {
				return response, err
			}
		}
		if ctxtime.Sleep(ctx, retryInterval) != nil {
			break
		}
	}
	return nil, unplaced
}

// callOn passes a call to a node.
func (m *Manager) callOn(ctx context.Context, node core.NodeID, c call) ([]byte, error) {
	if node == m.o.Core.Self().Node {
		return m.serve(ctx, c)
	}
	nodes := m.cluster.Nodes()
	i := slices.IndexFunc(nodes, func(n core.NodeInfo) bool { return n.Node == node })
	if i < 0 {
		return nil, Errorf(core.Unavailable, "node %d is not a member of the cluster", node)
	}
	client := m.requests
	if c.Op == opCommand || c.Op == opDelete {
		client = m.commands
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		go m.cancelIfFailed(ctx, nodes[i].Peer, cancel)
	}
	status, response, err := post(ctx, client, nodes[i], c)
	var failed callError
	switch {
	case core.KindOf(err) == core.Unavailable && c.Op != opNode:
		return nil, errNotHere // no connection was made, so the node has probably failed
	case err != nil && client == m.commands:
		return nil, interruption("no response from node %d, which runs link %q: %v", node, c.Link, Cause(err))
	case err != nil:
		return nil, Errorf(core.Unavailable, "no response from node %d: %v", node, Cause(err))
	case status == http.StatusOK:
		return response, nil
	case status == http.StatusMisdirectedRequest:
		return nil, errNotHere
	case status == http.StatusUnprocessableEntity && json.Unmarshal(response, &failed) == nil:
		return nil, &kindError{failed.Text, failed.Kind, failed.Interrupted}
	}
	return nil, Errorf(core.Unavailable, "node %d responded with HTTP status %d", node, status)
}

func post(ctx context.Context, client *auth.Nodes, to core.NodeInfo, c call) (status int, body []byte, err error) {
	response, err := client.Post(ctx, to, NodePath, slices.Concat(marshal(c), []byte("\n"), c.body))
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(io.LimitReader(response.Body, responseMax+1)); len(body) > responseMax {
		return 0, nil, fmt.Errorf("the response is larger than %d MiB", responseMax>>20)
	}
	return response.StatusCode, body, err
}

// cancelIfFailed calls cancel when the cluster declares a node failed. A node that hangs closes no connections.
func (m *Manager) cancelIfFailed(ctx context.Context, node core.Peer, cancel func()) {
	alive := func(n core.NodeInfo) bool { return n.Peer == node && n.Alive }
	for ctxtime.Sleep(ctx, reconcileInterval) == nil {
		if !slices.ContainsFunc(m.cluster.Nodes(), alive) {
			cancel()
		}
	}
}

// ServeHTTP serves a call from another node.
func (m *Manager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	request, signed := m.requests.SignedBody(r)
	if !signed {
		httpjson.WriteProblem(w, http.StatusUnauthorized, core.Denied, errors.New("only the cluster's nodes may use this route"))
		return
	}
	var c call
	var response []byte
	header, body, _ := bytes.Cut(request, []byte("\n"))
	err := json.Unmarshal(header, &c)
	if c.body = body; err == nil {
		response, err = m.serve(r.Context(), c)
	}
	switch {
	case errors.Is(err, errNotHere):
		w.WriteHeader(http.StatusMisdirectedRequest)
	case err != nil:
		w.WriteHeader(http.StatusUnprocessableEntity)
		response = marshal(callError{core.KindOf(err), httpjson.Message(err), Interrupted(err)})
	}
	_, _ = w.Write(response) // fails only if the caller is gone
}

// serve runs a call on this node.
func (m *Manager) serve(ctx context.Context, c call) ([]byte, error) {
	if c.Op == opNode {
		d, _ := m.driver(c.Kind)
		if server, ok := d.(NodeServer); ok {
			return server.ServeNode(ctx, c.body)
		}
		return nil, Errorf(core.Unavailable, "node %d has no driver for %s links", m.o.Core.Self().Node, c.Kind)
	}
	w := m.worker(c.Link)
	if w == nil || !m.current(w) {
		return nil, errNotHere
	}
	return w.serve(ctx, c)
}
