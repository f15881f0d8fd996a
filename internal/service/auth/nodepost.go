package auth

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"strings"

	"trine/internal/core"
)

// digestParameter contains the hash of a request's body, so that the signature of the URL also covers the body.
const digestParameter = "body-sha256"

// Post sends a signed request with a body to another node, which reads it with SignedBody. Only ctx limits how long
// the request takes. The caller checks the status of the response and closes its body.
func (n *Nodes) Post(ctx context.Context, to core.NodeInfo, path string, body []byte) (*http.Response, error) {
	separator := "?"
	if strings.Contains(path, "?") {
		separator = "&"
	}
	return n.send(ctx, to, http.MethodPost, path+separator+digestParameter+"="+bodyDigest(body), body)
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
