package cli

import (
	"context"
	"io"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
)

// client asks a node of Trine's own API.
type client struct{ remote.Client }

func (c *client) flags(cmd *cobra.Command) { c.Flags(cmd) }

// call asks the node; body and answer are JSON, or nil.
func (c *client) call(method, path string, q url.Values, body, answer any) error {
	return c.Call(method, path, q, body, answer)
}

// send asks the node and gives its answer, whose body is the caller's to close, if that is a success.
func (c *client) send(ctx context.Context, h *http.Client, method, path string, q url.Values, b io.Reader) (
	*http.Response, error) {
	return c.Send(ctx, h, method, path, q, b)
}
