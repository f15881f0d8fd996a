package cli

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"

	"trine/internal/cli/remote"
)

// readyPath accepts a drained node, because a container runtime must not restart it.
const readyPath = "/readyz?drained=ok"

// ready returns an error unless a node serves clients. It needs no login.
func (c *client) ready() error {
	u, err := c.Base()
	if err != nil {
		return err
	}
	if socket := remote.ProbeSocket(); socket != "" && c.UsesDefaultAddress() {
		err := probeReadiness(remote.SocketClient(socket, c.HTTP.Timeout), "http://localhost")
		if !errors.Is(err, syscall.ECONNREFUSED) { // otherwise, the node may run in another container of the pod
			return err
		}
	}
	return probeReadiness(&c.HTTP, u.String())
}

func probeReadiness(h *http.Client, base string) error {
	resp, err := h.Get(base + readyPath)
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
