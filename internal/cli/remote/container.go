package remote

import (
	"context"
	"net"
	"net/http"
	"os"
	"time"
)

// ImageVariable is set in Trine's container image.
const ImageVariable = "TRINE_IMAGE"

// InImage reports whether this process runs in Trine's container image.
func InImage() bool { return os.Getenv(ImageVariable) != "" }

// ProbeSocket returns the Unix socket on which the node of this container serves /readyz, or "" outside the image.
// The socket is abstract, so it needs no writable directory. Its name contains the mount namespace, because containers
// can share a network.
func ProbeSocket() string {
	if !InImage() {
		return ""
	}
	namespace, err := os.Readlink("/proc/self/ns/mnt")
	if err != nil {
		return ""
	}
	return "@trine/probe/" + namespace
}

// SocketClient returns an HTTP client that sends all requests to a Unix socket.
func SocketClient(socket string, timeout time.Duration) *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return &http.Client{Timeout: timeout, Transport: &http.Transport{DialContext: dial}}
}

// UsesDefaultAddress reports whether no flag, variable or context selects a node. Call Base first.
func (c *Client) UsesDefaultAddress() bool {
	return c.options.hasAddress != nil && !c.options.hasAddress() && os.Getenv(AddressVariable) == "" && c.context == ""
}
