package websocket

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/gobwas/ws"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/socket"
)

// Options describe a WebSocket endpoint.
type Options struct {
	// Path is the path of the endpoint's URL. The default is "/ws". A query is ignored.
	Path string
	// Subprotocols are the supported subprotocols, the preferred one first.
	Subprotocols []string
	// RequireSubprotocol refuses clients that offer none of them.
	RequireSubprotocol bool
	// AllowOrigins lists the origins of the web pages that may connect, such as "https://app.example.com", or "*" for
	// all. If it is empty, any page may connect from another machine, but only local pages may connect from a loopback
	// address. A request without an Origin header is not from a browser, and is always allowed.
	AllowOrigins []string
	// OriginsSetting is the name of the setting for AllowOrigins, for error messages.
	OriginsSetting string
	// AcceptText allows the client to send text messages as well as binary ones.
	AcceptText bool
	// SendText sends messages as text if they are valid UTF-8. Others are sent as binary messages, because a browser
	// closes the connection when it receives invalid text.
	SendText bool
}

// requestBytesMax limits the HTTP request. Browsers include all cookies of the host.
const requestBytesMax = 16 << 10

// Open returns a socket.Options.Open that performs the WebSocket handshake, and then continues with the Conn that open
// returns. The handshake counts toward the listener's time for the login.
func Open(o Options, open func(socket.Wire) socket.Conn) func(socket.Wire) socket.Conn {
	if o.Path == "" {
		o.Path = "/ws"
	}
	return func(w socket.Wire) socket.Conn { return &handshake{options: &o, wire: w, open: open} }
}

// handshake is the Conn of a client whose HTTP request is incomplete.
type handshake struct {
	options *Options
	wire    socket.Wire
	open    func(socket.Wire) socket.Conn
	request []byte
	proxied bool
}

func (h *handshake) Tick(core.Now) core.Time { return 0 }
func (h *handshake) Drained(core.Now)        {}
func (h *handshake) Shut(core.Now)           { h.wire.End(nil) }
func (h *handshake) Closed(core.Now, error)  {}

func (h *handshake) Feed(_ core.Now, b []byte) error {
	const method, emptyLine = "GET ", "\r\n\r\n"
	searched := max(len(h.request)-len(emptyLine), 0)
	h.request = append(h.request, b...)
	if n := min(len(h.request), len(method)); string(h.request[:n]) != method[:n] {
		return h.refuse(http.StatusBadRequest, errors.New("expected an HTTP GET request; this port requires WebSocket"))
	}
	i := bytes.Index(h.request[searched:min(len(h.request), requestBytesMax)], []byte(emptyLine))
	switch {
	case i < 0 && len(h.request) >= requestBytesMax:
		return h.refuse(http.StatusRequestHeaderFieldsTooLarge, fmt.Errorf("HTTP request is larger than %d bytes", requestBytesMax))
	case i < 0:
		return nil
	}
	end := searched + i + len(emptyLine)
	var response bytes.Buffer
	if err := h.upgrade(h.request[:end], &response); err != nil {
		if response.Len() == 0 {
			return h.refuse(http.StatusBadRequest, err)
		}
		return h.fail(response.Bytes(), err)
	}
	out := h.wire.Out()
	out.B = append(out.B, response.Bytes()...)
	return socket.Upgrade(h.wire, newFrames(h.options, out), h.open, h.request[end:], h.proxied)
}

// upgrade checks a request. It writes a response unless the request line is malformed.
func (h *handshake) upgrade(request []byte, response io.Writer) error {
	o := h.options
	chosen := len(o.Subprotocols)
	upgrader := ws.Upgrader{
		OnRequest: func(uri []byte) error {
			if path, _, _ := strings.Cut(string(uri), "?"); path != o.Path {
				return rejection(http.StatusNotFound, "path %.100q not found; the WebSocket path is %q", path, o.Path)
			}
			return nil
		},
		OnHost: func(host []byte) error {
			h.proxied = h.proxied || !socket.IsLocalHost(string(host))
			return nil
		},
		OnHeader: func(key, value []byte) error {
			h.proxied = h.proxied || slices.Contains(socket.ForwardingHeaders, string(key))
			if string(key) == "Origin" && !o.allows(string(value), h.wire.Info()) {
				return rejection(http.StatusForbidden, "origin %.100q is not allowed; to allow it, add it to %s", value, o.OriginsSetting)
			}
			return nil
		},
		// The header may be repeated, so the choice is made at the end.
		Protocol: func(offered []byte) bool {
			if i := slices.Index(o.Subprotocols, string(offered)); i >= 0 {
				chosen = min(chosen, i)
			}
			return false
		},
		OnBeforeUpgrade: func() (ws.HandshakeHeader, error) {
			switch {
			case chosen < len(o.Subprotocols):
				return ws.HandshakeHeaderString("Sec-WebSocket-Protocol: " + o.Subprotocols[chosen] + "\r\n"), nil
			case o.RequireSubprotocol:
				return nil, rejection(http.StatusBadRequest, "a WebSocket subprotocol is required (use %s)", strings.Join(o.Subprotocols, " or "))
			}
			return nil, nil
		},
	}
	_, err := upgrader.Upgrade(struct {
		io.Reader
		io.Writer
	}{bytes.NewReader(request), response})
	return err
}

func rejection(status int, format string, args ...any) error {
	return ws.RejectConnectionError(ws.RejectionStatus(status), ws.RejectionReason(fmt.Sprintf(format, args...)),
		ws.RejectionHeader(ws.HandshakeHeaderString("X-Content-Type-Options: nosniff\r\n")))
}

// refuse responds to a request that cannot be parsed.
func (h *handshake) refuse(status int, err error) error {
	return h.fail(fmt.Appendf(nil, "HTTP/1.1 %d %s\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: %d\r\n\r\n%s",
		status, http.StatusText(status), len(err.Error()), err), err)
}

func (h *handshake) fail(response []byte, err error) error {
	out := h.wire.Out()
	out.B = append(out.B, response...)
	socket.Refuse(h.wire, events.Refusal{Asked: "WebSocket", Text: err.Error()})
	return err
}

// allows reports whether a web page may connect. A browser lets any page open a WebSocket to localhost, where it would
// have the rights of a local client, such as logging in as guest. The Host header is no evidence that a page is local,
// because its author controls what its name resolves to.
func (o *Options) allows(origin string, client socket.Info) bool {
	if len(o.AllowOrigins) == 0 {
		return !client.Loopback() || isLocal(origin)
	}
	return slices.ContainsFunc(o.AllowOrigins, func(allowed string) bool { return allowed == "*" || strings.EqualFold(allowed, origin) })
}

// isLocal reports whether a page was loaded from the browser's own machine. The origin "null" is not local, because
// any site can obtain it with a sandboxed frame.
func isLocal(origin string) bool {
	u, err := url.Parse(origin)
	if err != nil {
		return false
	}
	host := strings.ToLower(u.Hostname())
	addr, _ := netip.ParseAddr(host)
	return origin == "file://" || host == "localhost" || strings.HasSuffix(host, ".localhost") || addr.IsLoopback()
}
