package rawsys

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

// pair gives both ends of a connection.
func pair(t *testing.T) (*Conn, *net.TCPConn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	s, err := Listener{l}.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close(); s.Close() })
	return s.(*Conn), c.(*net.TCPConn)
}

func TestAConnectionReadsAsAnyOther(t *testing.T) {
	s, c := pair(t)
	b := make([]byte, 10)
	go func() { time.Sleep(10 * time.Millisecond); c.Write([]byte("late")) }() // s waits for it
	if n, err := s.Read(b); err != nil || string(b[:n]) != "late" {
		t.Errorf("%q, %v", b[:n], err)
	}
	_ = s.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
	if _, err := s.Read(b); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("after its deadline: %v", err)
	}
	_ = s.SetReadDeadline(time.Time{})
	c.CloseWrite()
	if _, err := s.Read(b); err != io.EOF {
		t.Errorf("after the client's last byte: %v", err)
	}
	s, c = pair(t)
	_ = c.SetLinger(0)
	c.Close()
	if _, err := s.Read(b); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("after a reset: %v", err)
	}
	s.Close()
	if _, err := s.Read(b); !errors.Is(err, net.ErrClosed) {
		t.Errorf("closed: %v", err)
	}
}

func TestWhatASocketDoesNotTakeIsLeft(t *testing.T) {
	s, c := pair(t)
	parts := make([][]byte, 3000) // more than one system call takes
	for i := range parts {
		parts[i] = bytes.Repeat([]byte{byte(i)}, 10_000)
	}
	all := bytes.Join(parts, nil)
	sent := 0
	for range 3 {
		sent += s.TryWrite(all[sent:])
	}
	if sent == 0 || sent == len(all) {
		t.Fatalf("%d of %d bytes were taken", sent, len(all))
	}
	got := make([]byte, len(all))
	if _, err := io.ReadFull(c, got[:sent]); err != nil || !bytes.Equal(got[:sent], all[:sent]) {
		t.Fatalf("they came differently: %v", err)
	}
	some := s.TryWrite(parts...)
	if some == 0 {
		t.Fatal("nothing was taken although there is room")
	}
	if _, err := io.ReadFull(c, got[:some]); err != nil || !bytes.Equal(got[:some], all[:some]) {
		t.Fatalf("parts came differently: %v", err)
	}
	s.Close()
	if n := s.TryWrite([]byte("x")); n != 0 {
		t.Errorf("a closed connection took %d bytes", n)
	}
}
