package stomp

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stomp/wire"
	_ "trine/tests/support/protocols"
)

// node is a server on a broker whose clock moves only when a test advances it.
type node struct {
	*fronttest.Broker
	t      testing.TB
	server *Server
}

// newNode applies settings, each of which is NAME=VALUE.
func newNode(t testing.TB, b *fronttest.Broker, o model.Options, settings ...string) *node {
	t.Cleanup(b.Close)
	s := DefaultSettings()
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		if err := s.Set(name, value); err != nil {
			t.Fatal(err)
		}
	}
	o.Clock, o.Log = b.Now, slog.New(slog.DiscardHandler)
	n := &node{b, t, New(model.NewBroker(b, o), s)}
	b.Idle()
	return n
}

func defaultNode(t testing.TB, settings ...string) *node {
	return newNode(t, fronttest.New(), model.Options{}, settings...)
}

// peer is a client, and the socket.Wire of its connection.
type peer struct {
	sync.Mutex
	*node
	conn           *conn
	id             uint64
	out            socket.Output
	owed, gathered int
	held, ended    bool
	tickAt         core.Time
	last           *wire.Frame
	auditLog       *audit.Log
}

func (p *peer) Out() *socket.Output { return &p.out }
func (p *peer) Wake()               {}
func (p *peer) TickAt(t core.Time)  { p.tickAt = model.Earlier(p.tickAt, t) }
func (p *peer) Owe(n int)           { p.owed += n }
func (p *peer) Gathered(n, _ int)   { p.gathered = n }
func (p *peer) Hold(on bool)        { p.held = on }
func (p *peer) Ready()              {}
func (p *peer) End(error)           { p.ended = true }
func (p *peer) Info() socket.Info {
	address := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}
	return socket.Info{ID: p.id, Local: address, Remote: address}
}

func (n *node) dial() *peer {
	p := &peer{node: n, id: socket.NextID(), tickAt: n.Now().Mono}
	p.conn = n.server.Open(p).(*conn)
	return p.run()
}

const guestLogin = "CONNECT|accept-version:1.2|login:guest|passcode:guest"

func (n *node) connect() *peer { return n.dial().send(guestLogin).want("CONNECTED") }

func (p *peer) locked(fn func()) *peer {
	p.Lock()
	defer p.Unlock()
	fn()
	return p
}

// encode joins frames in which | stands for a line end. The empty line may be omitted from a frame without a body.
func encode(frames ...string) (b []byte) {
	for _, f := range frames {
		if !strings.Contains(f, "||") {
			f += "||"
		}
		b = append(append(b, strings.ReplaceAll(f, "|", "\n")...), 0)
	}
	return b
}

// feed passes input to the connection, and does not wait for the broker.
func (p *peer) feed(b []byte) *peer {
	return p.locked(func() {
		if !p.ended {
			_ = p.conn.Feed(p.Now(), b)
		}
	})
}

func (p *peer) send(frames ...string) *peer { return p.feed(encode(frames...)).run() }

// run lets everything happen that is due.
func (p *peer) run() *peer {
	for due := true; due; {
		p.Idle()
		p.locked(func() {
			if due = p.tickAt != 0 && p.tickAt <= p.Now().Mono && !p.ended; due {
				p.tickAt = 0
				p.TickAt(p.conn.Tick(p.Now()))
			}
		})
	}
	return p
}

func (p *peer) wait(d time.Duration) *peer {
	p.Advance(d)
	return p.run()
}

// received takes the output, and describes each frame by its command and what identifies it. EOF marks the end.
func (p *peer) received() string {
	p.Lock()
	defer p.Unlock()
	parts, _ := p.out.Take(nil, nil)
	var all []string
	d := wire.Decoder{Version: wire.V10, FrameMax: 1 << 30}
	for b := bytes.Join(parts, nil); len(b) > 0; {
		if b[0] == '\n' {
			all, b = append(all, "heartbeat"), b[1:]
			continue
		}
		f, n, err := d.Next(b)
		if f == nil {
			p.t.Fatalf("invalid output %q: %v", b, err)
		}
		text := f.Command + " " + f.Get("message") + " " + f.Get("receipt-id")
		if f.Command == "MESSAGE" {
			text = "MESSAGE " + string(f.Body)
		}
		all, p.last, b = append(all, strings.Join(strings.Fields(text), " ")), f, b[n+1:]
	}
	if p.ended {
		all = append(all, "EOF")
	}
	return strings.Join(all, ", ")
}

func (p *peer) want(want string) *peer {
	p.t.Helper()
	if got := p.received(); got != want {
		p.t.Fatalf("got %q, want %q; the last frame is %q", got, want, p.last)
	}
	return p
}

// wantDetail checks that the body of the last frame contains a text.
func (p *peer) wantDetail(text string) {
	p.t.Helper()
	if !strings.Contains(string(p.last.Body), text) {
		p.t.Errorf("got %q, want %q", p.last.Body, text)
	}
}

// stall stops the broker at the next request with a verb of [fronttest.Broker.Fail], and closes reached then.
func (n *node) stall(verb string) (reached chan struct{}, resume func()) {
	reached, resumed := make(chan struct{}), make(chan struct{})
	block := sync.OnceFunc(func() {
		close(reached)
		<-resumed
	})
	n.Fail(func(v, _ string) error {
		if v == verb {
			block()
		}
		return nil
	})
	resume = sync.OnceFunc(func() { close(resumed) })
	n.t.Cleanup(resume)
	return reached, resume
}

// failAppends makes a queue refuse messages.
func (n *node) failAppends(queue string) {
	n.Fail(func(verb, name string) error {
		if verb == "append" && strings.HasSuffix(name, "/"+queue) {
			return core.Fail("append", core.Unavailable, "no leader")
		}
		return nil
	})
}

func (n *node) setDiskFull(full bool) {
	nodes := n.Cluster().Nodes()
	nodes[0].Cramped = full
	n.SetNodes(nodes)
	n.Advance(time.Second)
}
