package socket

import (
	"bytes"
	"io"
	"sync"
	"testing"
	"time"
)

// helper takes part in a node's work, and does what was left to him when he is told to.
type helper struct {
	idle
	mu    sync.Mutex
	calls []func()
}

func (h *helper) Later(do func()) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.calls = append(h.calls, do)
	return true
}

func (h *helper) letGo() (calls int) {
	h.mu.Lock()
	cs := h.calls
	h.calls = nil
	h.mu.Unlock()
	for _, do := range cs {
		do()
	}
	return len(cs)
}

// TestWhoBringsAnAnswerSendsIt: once, when he holds nothing any more; what the client does not
// take at once is left to the connection's own writer.
func TestWhoBringsAnAnswerSendsIt(t *testing.T) {
	work := &helper{}
	h := serve(t, Options{Work: work, OutMax: 64 << 20})
	c := h.dial(t)
	say(t, c, "x")
	hear(t, c, "x")
	e := <-h.conns
	work.letGo()
	tell := func(b []byte) {
		e.w.Lock()
		defer e.w.Unlock()
		e.w.Out().B = append(e.w.Out().B, b...)
		e.w.Wake()
	}
	tell([]byte("one"))
	tell([]byte("two"))
	_ = c.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	if n, err := c.Read(make([]byte, 9)); err == nil {
		t.Fatalf("%d bytes came before he let go", n)
	}
	if n := work.letGo(); n != 1 {
		t.Errorf("he was asked %d times, not once", n)
	}
	hear(t, c, "onetwo")

	much := bytes.Repeat([]byte("much"), 10_000) // less than is sent so at once
	for range 400 {
		tell(much)
		work.letGo()
	}
	_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
	got := make([]byte, 400*len(much))
	if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, bytes.Repeat(much, 400)) {
		t.Fatalf("what the client did not take at once comes differently: %v", err)
	}
}

func TestWriterFinishesALargeResponseThatTheReaderBegan(t *testing.T) {
	h := serve(t, Options{OutMax: 64 << 20})
	c := h.dial(t)
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	say(t, c, "x")
	hear(t, c, "x")
	s := (<-h.conns).w.(*socket)
	if err := s.as.(interface{ SetWriteBuffer(int) error }).SetWriteBuffer(128 << 10); err != nil {
		t.Fatal(err)
	}
	var want []byte
	s.Lock()
	for i := range 100 { // without Wake, so that the reader finds it
		batch := bytes.Repeat([]byte{byte(i)}, 15_001)
		s.Out().B = append(s.Out().B, "header"...)
		s.Out().Share(batch)
		want = append(append(want, "header"...), batch...)
	}
	s.Unlock()
	say(t, c, "y")
	want = append(want, 'y')
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("the response differs from the output (error: %v)", err)
	}
}
