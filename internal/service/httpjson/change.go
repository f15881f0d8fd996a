package httpjson

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"

	"trine/internal/core"
	"trine/internal/front"
)

// BeginChange brings this node's metadata up to date, and returns an error if the client has left by then. Call it
// before an administrative change: a request that waited at a frozen node must not undo what the client has since done
// through another node. It buffers the body, which must have a size limit.
func BeginChange(r *http.Request, c front.Cluster) error {
	body, err := io.ReadAll(r.Body) // net/http detects a closed connection only after the body
	if err == errBodyMemory {
		return err
	} else if err != nil {
		return &core.Error{Op: "parse request", Kind: core.Invalid, Err: err}
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return awaitMetadata(r, c)
}

func awaitMetadata(r *http.Request, c front.Cluster) error {
	err := front.Agreed(r.Context(), c)
	if front.IsAlone(err) { // some changes need no majority, such as the purge of a local queue
		err = nil
	}
	return cmp.Or(err, context.Cause(r.Context()))
}
