package websocket

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	gorilla "github.com/gorilla/websocket"

	"trine/internal/core"
	"trine/internal/front/socket"
)

const patience = 30 * time.Second

// lines is a protocol that returns each line as one message. It shares the second half of a long line, as protocols do
// with message bodies.
type lines struct {
	wire    socket.Wire
	pending []byte
	closed  chan error
}

func (l *lines) Feed(_ core.Now, b []byte) error {
	l.pending = append(l.pending, b...)
	for {
		line, rest, found := bytes.Cut(l.pending, []byte("\n"))
		if !found {
			return nil
		}
		l.pending = rest
		switch out := l.wire.Out(); {
		case string(line) == "login":
			l.wire.Ready()
		case string(line) == "local?":
			out.B = strconv.AppendBool(out.B, l.wire.Info().Loopback())
			out.EndMessage()
		case string(line) == "hold":
			l.wire.Hold(true)
			time.AfterFunc(20*time.Millisecond, func() {
				l.wire.Lock()
				defer l.wire.Unlock()
				out.B = append(out.B, "released"...)
				l.wire.Hold(false)
			})
		case string(line) == "fail":
			out.B = append(out.B, "failed"...)
			return errors.New("secret")
		case len(line) > 100:
			out.B = append(out.B, line[:len(line)/2]...)
			out.Share(bytes.Clone(line[len(line)/2:]))
			out.EndMessage()
		default:
			out.B = append(out.B, line...)
			out.EndMessage()
		}
	}
}

func (l *lines) Tick(core.Now) core.Time      { return 0 }
func (l *lines) Drained(core.Now)             {}
func (l *lines) Shut(core.Now)                { l.wire.End(nil) }
func (l *lines) Closed(_ core.Now, err error) { l.closed <- err }

func (l *lines) Tell(c *socket.Client) {
	if l.wire.Info().WebSocket {
		c.Variant = "web"
	}
}

func (l *lines) Dismiss(reason string) {
	l.wire.Out().B = append(l.wire.Out().B, reason...)
	l.wire.End(nil)
}

type testServer struct {
	addr   string
	roster *socket.Roster
	closed chan error
}

func serve(t *testing.T, o Options, login time.Duration) *testServer {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &testServer{addr: l.Addr().String(), roster: socket.NewRoster(), closed: make(chan error, 100)}
	server := socket.Serve(l, socket.Options{Name: "lines", Roster: s.roster, Handshake: login,
		Open: Open(o, func(w socket.Wire) socket.Conn { return &lines{wire: w, closed: s.closed} })})
	t.Cleanup(func() { _ = server.Shutdown(context.Background()) })
	return s
}

// dial connects a client that splits its messages into frames of 1000 bytes.
func (s *testServer) dial(t *testing.T, subprotocols ...string) *gorilla.Conn {
	t.Helper()
	c, _, err := (&gorilla.Dialer{Subprotocols: subprotocols, WriteBufferSize: 1000, EnableCompression: true}).Dial("ws://"+s.addr+"/ws?a=b", nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetReadDeadline(time.Now().Add(patience))
	return c
}

func send(t *testing.T, c *gorilla.Conn, kind int, message string) {
	t.Helper()
	if err := c.WriteMessage(kind, []byte(message)); err != nil {
		t.Fatal(err)
	}
}

func expect(t *testing.T, c *gorilla.Conn, kind int, message string) {
	t.Helper()
	gotKind, got, err := c.ReadMessage()
	if err != nil || gotKind != kind || string(got) != message {
		t.Fatalf("received %.40q (%d bytes, type %d, error %v), want %.40q (%d bytes, type %d)", got, len(got), gotKind, err, message, len(message), kind)
	}
}

func expectClose(t *testing.T, c *gorilla.Conn, code int) {
	t.Helper()
	if _, got, err := c.ReadMessage(); !gorilla.IsCloseError(err, code) || strings.Contains(err.Error(), "secret") {
		t.Fatalf("received %q and error %v, want close code %d", got, err, code)
	}
}

func TestMessagesKeepTheirBoundariesAndInvalidTextIsSentAsBinary(t *testing.T) {
	c := serve(t, Options{AcceptText: true, SendText: true}, time.Hour).dial(t)
	texts := []string{"a", strings.Repeat("€", 67), "b", strings.Repeat("x", 125), strings.Repeat("x", 126),
		strings.Repeat("y", 65535), strings.Repeat("z", 65536), strings.Repeat("€", 300_001), "c"}
	send(t, c, gorilla.TextMessage, "login\n"+strings.Join(texts, "\n")+"\n")
	for _, text := range texts {
		expect(t, c, gorilla.TextMessage, text)
	}
	for _, binary := range []string{"\xff", "a\xe2\x82", strings.Repeat("a", 200) + "\xff"} {
		send(t, c, gorilla.BinaryMessage, binary)
		send(t, c, gorilla.BinaryMessage, "")
		send(t, c, gorilla.BinaryMessage, "\n")
		expect(t, c, gorilla.BinaryMessage, binary)
	}
}

func TestPayloadIsPassedOnBeforeItsFrameIsComplete(t *testing.T) {
	c := serve(t, Options{}, time.Hour).dial(t)
	if _, err := c.NetConn().Write([]byte("\x82\xff\x7f\xff\xff\xff\xff\xff\xff\xff\x00\x00\x00\x00early\n")); err != nil {
		t.Fatal(err)
	}
	expect(t, c, gorilla.BinaryMessage, "early")
}

func TestPingAndCloseAreAnswered(t *testing.T) {
	s := serve(t, Options{}, time.Hour)
	c := s.dial(t)
	var pong string
	c.SetPongHandler(func(body string) error { pong = body; return nil })
	send(t, c, gorilla.PingMessage, "ping")
	send(t, c, gorilla.PongMessage, "unsolicited")
	send(t, c, gorilla.BinaryMessage, "last\n")
	send(t, c, gorilla.CloseMessage, string(gorilla.FormatCloseMessage(4000, "bye")))
	expect(t, c, gorilla.BinaryMessage, "last")
	expectClose(t, c, 4000)
	if pong != "ping" {
		t.Errorf("pong = %q, want ping", pong)
	}
	c.Close()
	if err := <-s.closed; !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("the protocol was closed with %v, want the error of a closed socket", err)
	}
}

func TestProtocolErrorClosesAfterTheLastMessage(t *testing.T) {
	c := serve(t, Options{}, time.Hour).dial(t)
	send(t, c, gorilla.BinaryMessage, "fail\n")
	expect(t, c, gorilla.BinaryMessage, "failed")
	expectClose(t, c, gorilla.ClosePolicyViolation)
}

func TestRosterListsAndDismissesTheInnerConnection(t *testing.T) {
	s := serve(t, Options{}, time.Hour)
	c := s.dial(t)
	send(t, c, gorilla.BinaryMessage, "login\nhello\n")
	expect(t, c, gorilla.BinaryMessage, "hello")
	clients := s.roster.Clients()
	if len(clients) != 1 || clients[0].Variant != "web" {
		t.Fatalf("clients = %+v, want one over WebSocket", clients)
	}
	s.roster.End(clients[0].ID, "dismissed")
	expect(t, c, gorilla.BinaryMessage, "dismissed")
	expectClose(t, c, gorilla.CloseNormalClosure)
}

const noMask = "\x00\x00\x00\x00"

var invalidFrames = []struct {
	name, frames string
	code         int
}{
	{"unmasked", "\x82\x01a", 1002},
	{"reserved bit", "\xc2\x80" + noMask, 1002},
	{"reserved opcode", "\x83\x80" + noMask, 1002},
	{"negative length", "\x82\xff\x80\x00\x00\x00\x00\x00\x00\x00" + noMask, 1002},
	{"long ping", "\x89\xfe\x00\x7e" + noMask, 1002},
	{"fragmented ping", "\x09\x80" + noMask, 1002},
	{"continuation without a start", "\x80\x80" + noMask, 1002},
	{"start within a message", "\x02\x80" + noMask + "\x82\x80" + noMask, 1002},
	{"half a close code", "\x88\x81" + noMask + "\x03", 1002},
	{"close code 1005", "\x88\x82" + noMask + "\x03\xed", 1002},
	{"close code 5000", "\x88\x82" + noMask + "\x13\x88", 1002},
	{"invalid text", "\x01\x81" + noMask + "\xff", 1007},
	{"text ends within a character", "\x01\x81" + noMask + "\xe2\x80\x81" + noMask + "\x82", 1007},
}

func TestInvalidFramesCloseTheConnection(t *testing.T) {
	s := serve(t, Options{AcceptText: true}, time.Hour)
	for _, test := range invalidFrames {
		t.Run(test.name, func(t *testing.T) {
			c := s.dial(t)
			if _, err := c.NetConn().Write([]byte(test.frames)); err != nil {
				t.Fatal(err)
			}
			expectClose(t, c, test.code)
		})
	}
	c := serve(t, Options{}, time.Hour).dial(t)
	send(t, c, gorilla.TextMessage, "text\n")
	expectClose(t, c, gorilla.CloseUnsupportedData)
}

func TestControlFramesAreLimitedOnlyBeforeTheLogin(t *testing.T) {
	s := serve(t, Options{}, time.Hour)
	for _, first := range []string{"", "login\n"} {
		c := s.dial(t)
		send(t, c, gorilla.BinaryMessage, first)
		if _, err := c.NetConn().Write([]byte(strings.Repeat("\x8a\x80"+noMask, 7000))); err != nil {
			t.Fatal(err)
		}
		if first == "" {
			expectClose(t, c, gorilla.ClosePolicyViolation)
			continue
		}
		send(t, c, gorilla.BinaryMessage, "open\n")
		expect(t, c, gorilla.BinaryMessage, "open")
	}
}

func (s *testServer) request(t *testing.T, request string) *bufio.Reader {
	t.Helper()
	c, err := net.Dial("tcp", s.addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(patience))
	if _, err := c.Write([]byte(request)); err != nil {
		t.Fatal(err)
	}
	return bufio.NewReader(c)
}

func upgradeRequest(path, headers string) string {
	return "GET " + path + " HTTP/1.1\r\nHost: example.com\r\nConnection: keep-alive, Upgrade\r\nUpgrade: websocket\r\n" +
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n" + headers + "\r\n"
}

func TestHandshakeResponses(t *testing.T) {
	const offer = "Sec-WebSocket-Protocol: old\r\n"
	s := serve(t, Options{Path: "/p", Subprotocols: []string{"new", "old"}, RequireSubprotocol: true, OriginsSetting: "origins"}, time.Hour)
	for _, test := range []struct {
		request     string
		status      int
		subprotocol string
		text        string
	}{
		{upgradeRequest("/p", offer), 101, "old", ""},
		{upgradeRequest("/p", offer+"Sec-WebSocket-Protocol: other, new\r\n"), 101, "new", ""},
		{upgradeRequest("/p", "Sec-WebSocket-Protocol: other\r\n"), 400, "", "use new or old"},
		{upgradeRequest("/ws", offer), 404, "", `the WebSocket path is "/p"`},
		{upgradeRequest("/p", offer+"origin: http://example.com\r\n"), 403, "", "add it to origins"},
		{upgradeRequest("/p", offer+"Cookie: "+strings.Repeat("a", requestBytesMax)+"\r\n"), 431, "", "16384 bytes"},
		{strings.Replace(upgradeRequest("/p", offer), ": 13", ": 8", 1), 426, "", ""},
		{"GET /p HTTP/1.1\r\nHost: a\r\n\r\n", 400, "", "Upgrade"},
		{"GET \r\n\r\n", 400, "", "malformed"},
		{"\x10\x0c", 400, "", "requires WebSocket"},
	} {
		response, err := http.ReadResponse(s.request(t, test.request), nil)
		if err != nil {
			t.Fatalf("%.200q: %v", test.request, err)
		}
		text, _ := io.ReadAll(response.Body)
		if got := response.Header.Get("Sec-WebSocket-Protocol"); response.StatusCode != test.status || got != test.subprotocol ||
			!strings.Contains(string(text), test.text) {
			t.Errorf("%.200q: status %d, subprotocol %q, text %q; want %d, %q, %q", test.request, response.StatusCode, got, text,
				test.status, test.subprotocol, test.text)
		}
	}
}

func TestLoginTimeoutCoversTheHandshakeAndWhatFollows(t *testing.T) {
	s := serve(t, Options{}, 100*time.Millisecond)
	for _, request := range []string{"GET /ws", upgradeRequest("/ws", "")} {
		if _, err := io.ReadAll(s.request(t, request)); err != nil {
			t.Errorf("after %q: %v, want the end of the connection", request, err)
		}
	}
}

func TestOrigins(t *testing.T) {
	local := socket.Info{Remote: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	remote := socket.Info{Remote: &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)}}
	listed, all := Options{AllowOrigins: []string{"https://App.example.com"}}, Options{AllowOrigins: []string{"*"}}
	for origin, isLocal := range map[string]bool{
		"http://localhost:3000": true, "https://app.localhost": true, "http://127.0.0.2": true, "http://[::1]:80": true, "file://": true,
		"https://app.example.com": false, "http://localhost.example.com": false, "http://127.0.0.1.example.com": false,
		"https://app.example.com:444": false, "http://notlocalhost": false, "null": false, "": false,
	} {
		if got := new(Options).allows(origin, local); got != isLocal {
			t.Errorf("by default, %q from loopback is allowed: %v", origin, got)
		}
		if !new(Options).allows(origin, remote) || !all.allows(origin, local) {
			t.Errorf("%q is refused from another machine by default, or despite *", origin)
		}
		if want := origin == "https://app.example.com"; listed.allows(origin, local) != want || listed.allows(origin, remote) != want {
			t.Errorf("with a list, %q is allowed: %v", origin, !want)
		}
	}
}

func TestCloseFrameWaitsWhileTheProtocolHoldsTheConnection(t *testing.T) {
	c := serve(t, Options{}, time.Hour).dial(t)
	if _, err := c.NetConn().Write([]byte("\x82\x85" + noMask + "hold\n\x88\x80" + noMask)); err != nil {
		t.Fatal(err)
	}
	expect(t, c, gorilla.BinaryMessage, "released")
	expectClose(t, c, gorilla.CloseNoStatusReceived)
}

func TestClientOfAnHTTPProxyIsNotLocal(t *testing.T) {
	s := serve(t, Options{}, patience)
	for name, local := range map[string]bool{"Host": false, "x-forwarded-for": false, "X-Real-IP": false, "User-Agent": true} {
		c, _, err := gorilla.DefaultDialer.Dial("ws://"+s.addr+"/ws", http.Header{name: {"example.com"}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		send(t, c, gorilla.BinaryMessage, "local?\n")
		expect(t, c, gorilla.BinaryMessage, strconv.FormatBool(local))
	}
}
