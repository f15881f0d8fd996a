package remoting

import (
	"context"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/wire"
)

// polite answers each request with the length of its body.
type polite struct{ Conn }

func (p *polite) Serve(core.Now) {
	w := p.Answer(wire.Success, "")
	w.Int("n", int64(len(p.Cmd.Body)))
	p.End()
}

func (p *polite) EndTurn(core.Now)       {}
func (p *polite) Drained(core.Now)       {}
func (p *polite) Shut(core.Now)          { p.W.End(nil) }
func (p *polite) Closed(core.Now, error) { p.Over() }

// served is a listener of such connections.
func served(t *testing.T, o socket.Options, begin ...func(*polite)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	o.Name = "rocket"
	o.Open = func(w socket.Wire) socket.Conn {
		p := &polite{}
		p.Begin(w, p, func(done func(error)) { done(nil) })
		for _, f := range begin {
			f(p)
		}
		return p
	}
	s := socket.Serve(l, o)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		_ = s.Shutdown(ctx)
	})
	return l.Addr().String()
}

func request(opaque int32, body int) []byte {
	w := wire.Writer{}
	w.Begin(wire.JSON, wire.SendMessage, opaque, 0, "")
	w.Body()
	w.B = append(w.B, make([]byte, body)...)
	w.End()
	return w.B
}

func dial(t *testing.T, addr string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// answer reads an answer and checks that it is that of a request.
func answer(t *testing.T, c net.Conn, opaque int32, body int) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
	in := make([]byte, 4)
	if _, err := io.ReadFull(c, in); err != nil {
		t.Fatal(err)
	}
	in = append(in, make([]byte, int(in[2])<<8|int(in[3]))...)
	if _, err := io.ReadFull(c, in[4:]); err != nil {
		t.Fatal(err)
	}
	var cmd wire.Command
	if err := cmd.Parse(in); err != nil {
		t.Fatal(err)
	}
	if cmd.Opaque != opaque || cmd.Int("n", -1) != int64(body) {
		t.Fatalf("answer to %d with %d bytes, should be to %d with %d", cmd.Opaque, cmd.Int("n", -1), opaque, body)
	}
}

func TestFramesMayBeCutAnywhere(t *testing.T) {
	addr := served(t, socket.Options{})
	c := dial(t, addr)
	r := rand.New(rand.NewPCG(1, 0))
	var all []byte
	var bodies []int
	for i := range 200 {
		body := r.IntN(300)
		if i%20 == 0 {
			body = r.IntN(200 << 10)
		}
		bodies = append(bodies, body)
		all = append(all, request(int32(i), body)...)
	}
	go func() { // ends with all; a failure shows in the answers
		for len(all) > 0 {
			n := min(len(all), 1+r.IntN(20))
			if r.IntN(3) == 0 {
				n = min(len(all), r.IntN(64<<10))
			}
			if _, err := c.Write(all[:n]); err != nil {
				return
			}
			all = all[n:]
			if r.IntN(10) == 0 {
				time.Sleep(time.Millisecond) // what was written arrives by itself
			}
		}
	}()
	for i, body := range bodies {
		answer(t, c, int32(i), body)
	}
}

func heap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// TestHalfFramesTakeNoMoreThanTheNodeMayKeep: 100 clients send half a frame of 16 MiB each,
// as fast as they are read, and sleep.
func TestHalfFramesTakeNoMoreThanTheNodeMayKeep(t *testing.T) {
	const budget = 16 << 20
	addr := served(t, socket.Options{Budget: socket.NewBudget(budget)})
	before := heap()
	half := request(1, wire.FrameBytesMax-1000)[:wire.FrameBytesMax/2]
	kept := int64(len(half))
	for range 100 {
		c := dial(t, addr)
		_ = c.SetWriteDeadline(time.Now().Add(20 * time.Millisecond))
		_, _ = c.Write(half) // most are not read to the end
	}
	if grown := heap() - before - kept; grown > 3*budget {
		t.Errorf("the heap has grown by %d MiB", grown>>20)
	}
	c := dial(t, addr)
	for i := range int32(10) { // who sends nothing large does not wait
		if _, err := c.Write(request(i, 1000)); err != nil {
			t.Fatal(err)
		}
		answer(t, c, i, 1000)
	}
}

// headerFrame returns a request whose binary header has n fields without a name, each with a value of that size.
func headerFrame(n, size int) []byte {
	be := binary.BigEndian
	header := be.AppendUint32(make([]byte, 17), uint32(n*(6+size)))
	for range n {
		header = append(be.AppendUint32(be.AppendUint16(header, 0), uint32(size)), make([]byte, size)...)
	}
	frame := be.AppendUint32(nil, uint32(4+len(header)))
	return append(be.AppendUint32(frame, uint32(wire.Binary)<<24|uint32(len(header))), header...)
}

func TestHeaderWithTooManyFieldsClosesTheConnection(t *testing.T) {
	c := dial(t, served(t, socket.Options{}))
	if _, err := c.Write(headerFrame(257, 0)); err != nil {
		t.Fatal(err)
	}
	_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
	if _, err := c.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("got %v, want EOF", err)
	}
}

// TestNothingIsKeptOfALargeRequestThatIsAnswered sends headers with the most fields and nearly the most bytes allowed.
func TestNothingIsKeptOfALargeRequestThatIsAnswered(t *testing.T) {
	addr := served(t, socket.Options{})
	frame := headerFrame(256, 4000)
	before := heap()
	for range 20 {
		c := dial(t, addr)
		if _, err := c.Write(frame); err != nil {
			t.Fatal(err)
		}
		_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
		if _, err := io.ReadFull(c, make([]byte, 8)); err != nil {
			t.Fatal(err)
		}
	}
	if grown := heap() - before; grown > 16<<20 {
		t.Errorf("%d MiB are kept", grown>>20)
	}
}

// TestALargeRequestThatWaitsIsToBeSentAgain: while others have the node's memory, a client hears in
// time that it is to try again, and what it sent of the request is passed over.
func TestALargeRequestThatWaitsIsToBeSentAgain(t *testing.T) {
	var behind atomic.Bool // the disk
	budget := socket.NewBudget(4 << 20)
	budget.Count(func() (int64, bool) { return 0, behind.Load() })
	addr := served(t, socket.Options{Budget: budget})
	first := dial(t, addr)
	if _, err := first.Write(request(1, 1<<20)[:100<<10]); err != nil { // the one that may be read
		t.Fatal(err)
	}
	for end := time.Now().Add(30 * time.Second); budget.Used() < 100<<10; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("it is not read")
		}
	}
	behind.Store(true)
	c := dial(t, addr)
	go c.Write(append(request(2, 2<<20), request(3, 5)...)) // ends when it is read, or with c
	_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
	if cmd := heardOn(t, c); cmd.Opaque != 2 || cmd.Code != wire.ServiceNotAvailable {
		t.Fatalf("it hears %+v", cmd)
	}
	answer(t, c, 3, 5)
}

// heardOn reads an answer.
func heardOn(t *testing.T, c net.Conn) (cmd wire.Command) {
	t.Helper()
	in := make([]byte, 4)
	if _, err := io.ReadFull(c, in); err != nil {
		t.Fatal(err)
	}
	in = append(in, make([]byte, binary.BigEndian.Uint32(in))...)
	if _, err := io.ReadFull(c, in[4:]); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Parse(in); err != nil {
		t.Fatal(err)
	}
	return cmd
}

// TestWhoIsNotKnownIsNotReadFar: a large request without a name is refused by its beginning, and of
// those with one only the first is read on.
func TestWhoIsNotKnownIsNotReadFar(t *testing.T) {
	budget := socket.NewBudget(64 << 20)
	addr := served(t, socket.Options{Budget: budget}, func(p *polite) {
		p.Stranger = true
		p.W.(socket.Thrifty).Stranger(true)
	})
	c := dial(t, addr)
	go c.Write(request(7, 15<<20)) // ends with c
	_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
	if cmd := heardOn(t, c); cmd.Opaque != 7 || cmd.Code != wire.NoPermission {
		t.Fatalf("it hears %+v", cmd)
	}
	if _, err := c.Read(make([]byte, 1)); err == nil {
		t.Fatal("the connection goes on")
	}
	w := wire.Writer{}
	w.Begin(wire.JSON, wire.SendMessage, 8, 0, "")
	w.Str("AccessKey", "ann")
	w.Body()
	w.B = append(w.B, make([]byte, 8<<20)...)
	w.End()
	before := heap()
	for range 20 {
		c := dial(t, addr)
		_ = c.SetWriteDeadline(time.Now().Add(50 * time.Millisecond))
		_, _ = c.Write(w.B[:7<<20])
	}
	if grown := heap() - before; grown > 24<<20 {
		t.Errorf("%d MiB are kept for strangers", grown>>20)
	}
	known := dial(t, addr) // a small request comes through
	if _, err := known.Write(request(9, 1000)); err != nil {
		t.Fatal(err)
	}
	answer(t, known, 9, 1000)
}
