package auth

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/front"
)

// digestParameter contains the hash of a request's body, so that the signature of the URL also covers the body.
const digestParameter = "body-sha256"

// Post sends a signed request with a body to another node, which reads it with SignedBody. Only ctx limits how long
// the request takes. The caller checks the status of the response and closes its body.
func (n *Nodes) Post(ctx context.Context, to core.NodeInfo, path string, body []byte) (*http.Response, error) {
	if self := front.SelfIn(n.cluster.Nodes()); slices.Contains(self.Health.Unreachable, to.Node) {
		return nil, fmt.Errorf("node %d cannot reach node %d", self.Node, to.Node)
	}
	separator := "?"
	if strings.Contains(path, "?") {
		separator = "&"
	}
	url := fmt.Sprintf("http://node-%d%s%s%s=%s", to.Node, path, separator, digestParameter, bodyDigest(body))
	r, err := http.NewRequestWithContext(context.WithValue(ctx, calledKey{}, to), http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	secret, err := n.secret(ctx)
	if err != nil {
		return nil, err
	}
	r.Header.Set(signedHeader, sign(secret, time.Now().Unix(), r))
	return n.client.Do(r)
}

// SignedBody returns the body of a request, and reports whether a node of this cluster sent it with Post.
func (n *Nodes) SignedBody(r *http.Request) ([]byte, bool) {
	if !n.Signed(r) {
		return nil, false
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, nodeBytesMax))
	if err != nil || r.URL.Query().Get(digestParameter) != bodyDigest(body) {
		return nil, false
	}
	return body, true
}

func bodyDigest(body []byte) string {
	sum := sha256.Sum256(body)
	return hex.EncodeToString(sum[:])
}
