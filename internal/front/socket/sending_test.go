package socket

import (
	"bytes"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"testing"
	"time"
)

// slow takes a few bytes of each write, and no more before its deadline.
type slow struct {
	net.Conn
	each int
	got  bytes.Buffer
}

func (s *slow) Write(b []byte) (int, error) {
	n := min(s.each, len(b))
	s.got.Write(b[:n])
	if n < len(b) {
		return n, os.ErrDeadlineExceeded
	}
	return n, nil
}

func (s *slow) SetWriteDeadline(time.Time) error { return nil }

func TestAClientMayReadAsSlowlyAsItLikes(t *testing.T) {
	parts := [][]byte{[]byte("one "), []byte("two "), []byte("three")}
	client := &slow{each: 3}
	c := &socket{s: &Server{o: Options{}}, nc: client}
	if err := c.send(parts); err != nil || client.got.String() != "one two three" {
		t.Errorf("%q, %v", client.got.String(), err)
	}
}

func TestStalledClientIsDisconnectedIfItsHeartbeatsCannotBeRead(t *testing.T) {
	for name, o := range map[string]Options{"plain": {}, "TLS": {TLS: selfSigned(t)}} {
		t.Run(name, func(t *testing.T) {
			o.TakeMax, o.stallInterval = 50*time.Millisecond, 5*time.Millisecond
			h := serve(t, o)
			c := h.dial(t)
			if o.TLS != nil {
				c = tls.Client(c, &tls.Config{InsecureSkipVerify: true})
			}
			said := make([]byte, 32<<20) // more than both ends' buffers
			for i := range said {
				said[i] = 'a' + byte(i>>10%25)
			}
			go func() { // ends with the connection
				for err := error(nil); err == nil; {
					_, err = c.Write(said)
				}
			}()
			if err := <-h.closed; !errors.Is(err, errUntaken) {
				t.Errorf("closed with %v", err)
			}
		})
	}
}
