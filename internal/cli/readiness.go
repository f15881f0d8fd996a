package cli

import (
	"fmt"
	"io"
	"net/http"
	"strings"
)

// ready asks a node whether it serves clients. That needs no login.
func (c *client) ready() error {
	u, err := c.Base()
	if err != nil {
		return err
	}
	u.Path, u.RawQuery = "/readyz", "drained=ok" // a container runtime must not restart a drained node
	resp, err := c.HTTP.Get(u.String())
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	why, err := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
	if err != nil {
		return err
	}
	return fmt.Errorf("the node is not ready: %s", strings.TrimSpace(string(why)))
}
