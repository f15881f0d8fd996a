package remote

import (
	"cmp"
	"net/http"
	"time"
)

// Uploader returns an HTTP client for Send that uses only HTTP/1.1. Use it for large request bodies. Over HTTP/2, a node
// accepts 256 KiB per round trip, because it must buffer that much even for a client that has not logged in.
func (c *Client) Uploader(timeout time.Duration) *http.Client {
	return &http.Client{Timeout: timeout, Transport: uploadTransport{c}}
}

type uploadTransport struct{ c *Client }

// RoundTrip runs after Send has set up TLS.
func (u uploadTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	c := u.c
	base := cmp.Or(c.HTTP.Transport, http.DefaultTransport)
	if r.URL.Scheme != "https" {
		return base.RoundTrip(r)
	}
	if c.uploads == nil {
		c.uploads = base.(*http.Transport).Clone()
		c.uploads.Protocols = new(http.Protocols)
		c.uploads.Protocols.SetHTTP1(true)
		if config := c.uploads.TLSClientConfig; config != nil {
			config.NextProtos = nil // base has added HTTP/2
		}
	}
	return c.uploads.RoundTrip(r)
}
