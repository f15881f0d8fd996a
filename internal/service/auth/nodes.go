package auth

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/front"
)

// HTTPName is the key of a node's HTTP listener in core.NodeInfo.Addresses.
const HTTPName = "http"

// secretKey is where the secret stands that nodes sign with: nodes alone can read it.
const secretKey = "nodes/secret"

// signedHeader bears a request's time and signature; skewMax is how far that time
// may be from the cluster time.
const (
	signedHeader = "Trine-Node"
	skewMax      = time.Minute
)

// nodeAnswerMax is how long another node is waited for, nodeBytesMax what it may answer.
const (
	nodeAnswerMax = 2 * time.Second
	nodeBytesMax  = 64 << 20
)

// Connections that nodes keep open to ask one another: in use at once, and idle.
const (
	nodeConnsMax = 8
	nodeIdleMax  = 2
	nodeIdleFor  = 30 * time.Second
)

// Call opens a connection to another node's front ends, which speak HTTP there. It takes
// seconds at most. NotExist: that node's release answers no such calls.
type Call func(to core.NodeID) (net.Conn, error)

// Nodes lets the nodes of a cluster ask each other over HTTP without a user's login.
// The asking node judges what its user may see.
//
// HTTP is spoken on connections to the port where nodes call each other (Call), so
// the listeners for users need not be reached from other hosts. A node whose release does
// not answer there is asked at its HTTP listener's address.
type Nodes struct {
	cluster front.Cluster
	call    Call
	client  *http.Client
}

// NewNodes begins nothing: Close ends what idle connections are left. Without call all
// are asked at their HTTP listeners.
func NewNodes(c front.Cluster, call Call) *Nodes {
	n := &Nodes{cluster: c, call: call}
	n.client = &http.Client{Transport: &http.Transport{DialContext: n.dial, MaxConnsPerHost: nodeConnsMax,
		MaxIdleConnsPerHost: nodeIdleMax, IdleConnTimeout: nodeIdleFor}}
	return n
}

// Close ends the connections that wait for more.
func (n *Nodes) Close() { n.client.CloseIdleConnections() }

// calledKey is the context's key of the core.NodeInfo that is asked.
type calledKey struct{}

// dial connects to the node that the context names.
func (n *Nodes) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	to := ctx.Value(calledKey{}).(core.NodeInfo)
	if n.call != nil {
		c, err := n.call(to.Node)
		if core.KindOf(err) != core.NotExist {
			return c, err
		}
	}
	at, err := n.published(to)
	if err != nil {
		return nil, err
	}
	d := net.Dialer{Timeout: nodeAnswerMax}
	return d.DialContext(ctx, "tcp", at)
}

// published gives the address of a node's HTTP listener, where others can reach it.
func (n *Nodes) published(to core.NodeInfo) (string, error) {
	at := to.Addresses[HTTPName]
	if at == "" {
		return "", fmt.Errorf("node %d has no HTTP listener", to.Node)
	}
	if strings.HasPrefix(at, ":") {
		return "", fmt.Errorf("node %d does not advertise a host for its HTTP listener; set --advertise on that node",
			to.Node)
	}
	for _, i := range n.cluster.Nodes() {
		if i.Self && i.Addresses[HTTPName] == at {
			return "", fmt.Errorf("the HTTP listener of node %d (%s) is reachable only from its own host", to.Node, at)
		}
	}
	return at, nil
}

// Ask sends a signed request to another node and gives what it answers with success.
func (n *Nodes) Ask(ctx context.Context, to core.NodeInfo, method, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, nodeAnswerMax)
	defer cancel()
	a, err := n.send(ctx, to, method, path, nil)
	if err != nil {
		return nil, err
	}
	defer a.Body.Close()
	b, err := io.ReadAll(io.LimitReader(a.Body, nodeBytesMax))
	if err == nil && a.StatusCode >= 300 {
		err = &StatusError{to.Node, a.StatusCode}
	}
	return b, err
}

// send signs a request and sends it to another node.
func (n *Nodes) send(ctx context.Context, to core.NodeInfo, method, path string, body []byte) (*http.Response, error) {
	if self := front.SelfIn(n.cluster.Nodes()); slices.Contains(self.Health.Unreachable, to.Node) {
		return nil, fmt.Errorf("node %d cannot reach node %d", self.Node, to.Node)
	}
	response, err := n.sendAt(ctx, to, 0, method, path, body)
	if err != nil || response.StatusCode != http.StatusUnauthorized || to.ClockOffset == 0 {
		return response, err
	}
	// A node uses its system clock if it has not agreed with this one on a time.
	response.Body.Close()
	return n.sendAt(ctx, to, to.ClockOffset, method, path, body)
}

// sendAt sends a request whose signature has the cluster time plus an offset.
func (n *Nodes) sendAt(ctx context.Context, to core.NodeInfo, offset core.Stamp, method, path string, body []byte) (*http.Response, error) {
	ctx = context.WithValue(ctx, calledKey{}, to)
	r, err := http.NewRequestWithContext(ctx, method, fmt.Sprintf("http://node-%d%s", to.Node, path), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	secret, err := n.secret(ctx)
	if err != nil {
		return nil, err
	}
	r.Header.Set(signedHeader, sign(secret, int64(n.cluster.Now().Wall+offset)/1000, r))
	return n.client.Do(r)
}

// StatusError is the error of Ask for a response that does not report success.
type StatusError struct {
	Node core.NodeID
	Code int
}

func (e *StatusError) Error() string {
	return fmt.Sprintf("node %d answered %d %s", e.Node, e.Code, http.StatusText(e.Code))
}

func sign(secret []byte, at int64, r *http.Request) string {
	h := hmac.New(sha256.New, secret)
	fmt.Fprintf(h, "%d\n%s\n%s", at, r.Method, r.URL.RequestURI())
	return fmt.Sprintf("%d %s", at, hex.EncodeToString(h.Sum(nil)))
}

// Signed says whether a node of this cluster sent a request, just now.
func (n *Nodes) Signed(r *http.Request) bool {
	at, _, ok := strings.Cut(r.Header.Get(signedHeader), " ")
	unix, err := strconv.ParseInt(at, 10, 64)
	if !ok || err != nil || front.Time(n.cluster).Sub(time.Unix(unix, 0)).Abs() > skewMax {
		return false
	}
	secret, err := n.drawn(r.Context())
	return err == nil && hmac.Equal([]byte(sign(secret, unix, r)), []byte(r.Header.Get(signedHeader)))
}

// drawn gives the secret that a node has drawn. This one may hear of it only after the first
// request that is signed with it.
func (n *Nodes) drawn(ctx context.Context) ([]byte, error) {
	if d, ok := n.cluster.Get(secretKey); ok {
		return d.Value, nil
	}
	if err := syncMetadata(ctx, n.cluster, nodeAnswerMax); err != nil {
		return nil, err
	}
	if d, ok := n.cluster.Get(secretKey); ok {
		return d.Value, nil
	}
	return nil, &core.Error{Op: "sign inter-node request", Kind: core.NotExist,
		Detail: "the signing key has not been generated yet"}
}

// secret gives what nodes sign with, and draws it where there is none.
func (n *Nodes) secret(ctx context.Context) ([]byte, error) {
	if d, ok := n.cluster.Get(secretKey); ok {
		return d.Value, nil
	}
	fresh := make([]byte, 32)
	if _, err := rand.Read(fresh); err != nil {
		return nil, err
	}
	_, err := front.Await(ctx, func(done func(core.Revision, error)) {
		n.cluster.Put([]core.Change{{Key: secretKey, Value: fresh, Expect: core.NoRevision}}, done)
	})
	if core.KindOf(err) == core.Conflict {
		return n.drawn(ctx) // by another
	}
	return fresh, err
}
