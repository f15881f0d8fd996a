package socket

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"trine/internal/core"
)

// fakeMapping stands for a mapped file. Each call of Detach sends the number of bytes that were not sent yet.
type fakeMapping struct {
	core.MappedBatches
	err      error
	detached chan int
}

func (m *fakeMapping) Detach(parts [][]byte) error {
	m.detached <- len(bytes.Join(parts, nil))
	return m.err
}

// respondMapped connects a client, and prepares the response "head", a mapped body, "tail".
func respondMapped(t *testing.T, size int, detachErr error) (net.Conn, *socket, *fakeMapping, string) {
	h := serve(t, Options{})
	client := h.dial(t)
	say(t, client, "#") // has no response
	c := (<-h.conns).w.(*socket)
	m, body := &fakeMapping{err: detachErr, detached: make(chan int, 2)}, bytes.Repeat([]byte("0123456789"), size/10)
	for ready := false; !ready; time.Sleep(time.Millisecond) {
		c.Lock()
		if ready = c.pace == Paused; !ready {
			c.Unlock()
		}
	}
	if !AcceptsMapped(c) {
		t.Error("an idle TCP connection does not accept mapped parts")
	}
	c.out.B = append(c.out.B, "head"...)
	c.out.ShareMapped(body, m)
	c.out.B = append(c.out.B, "tail"...)
	if AcceptsMapped(c) {
		t.Error("a connection with unsent output accepts mapped parts")
	}
	c.Unlock()
	return client, c, m, "head" + string(body) + "tail"
}

func TestMappedResponseIsIncompleteUnlessItsFileIsIntact(t *testing.T) {
	senders := map[string]func(*socket){"reader": (*socket).sendNow, "writer": (*socket).wakeWriter}
	for name, send := range senders {
		for _, err := range []error{nil, io.ErrUnexpectedEOF} {
			t.Run(name, func(t *testing.T) {
				client, c, m, want := respondMapped(t, 1000, err)
				c.Lock()
				send(c)
				c.Unlock()
				if unsent := <-m.detached; unsent != len("9tail") {
					t.Errorf("%d bytes were unsent when the file was checked", unsent)
				}
				if err == nil {
					hear(t, client, want)
				} else if got, _ := io.ReadAll(client); string(got) != want[:len(want)-len("9tail")] {
					t.Errorf("received %d of %d bytes from a truncated file", len(got), len(want))
				}
			})
		}
	}
}

func TestSlowClientGetsACopyOfMappedParts(t *testing.T) {
	client, c, m, want := respondMapped(t, 16<<20, nil)
	c.sendLater()
	if unsent := <-m.detached; unsent < 1<<20 {
		t.Errorf("%d bytes were unsent, although the client has read nothing", unsent)
	}
	hear(t, client, want)
}

// The goroutine that calls sendLater runs event loops, and serves other connections.
func TestOtherGoroutinesDoNotSendMappedParts(t *testing.T) {
	client, c, m, want := respondMapped(t, 1000, nil)
	m.detached = make(chan int) // Detach blocks, as on a stalled disk
	returned := make(chan struct{})
	go func() { c.sendLater(); close(returned) }()
	select {
	case <-returned:
	case <-time.After(time.Minute):
		t.Error("sendLater waits for the disk")
	}
	hear(t, client, want[:len(want)-len("9tail")]) // the writer has reached Detach
	c.Lock()
	c.Wake()
	c.Unlock()
	<-m.detached
	hear(t, client, "9tail")
}

func TestOnlyPlainTCPAcceptsMappedParts(t *testing.T) {
	h := serve(t, Options{TLS: selfSigned(t)})
	if err := tls.Client(h.dial(t), &tls.Config{InsecureSkipVerify: true}).Handshake(); err != nil {
		t.Fatal(err)
	}
	for _, w := range []Wire{(<-h.conns).w, NewSocketless(Info{}, nil)} {
		w.Lock()
		if AcceptsMapped(w) {
			t.Errorf("%T accepts mapped parts", w)
		}
		w.Unlock()
	}
}
