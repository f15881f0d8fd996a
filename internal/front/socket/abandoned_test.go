package socket

import (
	"crypto/tls"
	"net"
	"testing"
	"time"
)

// frozenNode makes each request wait until it receives whether that was delayed.
type frozenNode struct {
	idle
	resume chan bool
}

func (n frozenNode) AwaitMetadata(<-chan struct{}) bool { return <-n.resume }

func TestRequestIsAbandonedOnlyIfItWasDelayedAndItsClientHasClosed(t *testing.T) {
	for name, test := range map[string]struct{ delayed, closes, resets, encrypted, want bool }{
		"closed":          {delayed: true, closes: true, want: true},
		"reset":           {delayed: true, closes: true, resets: true, want: true},
		"closed with TLS": {delayed: true, closes: true, encrypted: true, want: true},
		"still waiting":   {delayed: true},
		"healthy node":    {closes: true},
	} {
		t.Run(name, func(t *testing.T) {
			node := frozenNode{resume: make(chan bool)}
			o := Options{Work: node}
			if test.encrypted {
				o.TLS = selfSigned(t)
			}
			h := serve(t, o)
			defer close(node.resume)
			c := h.dial(t)
			if test.resets {
				_ = c.(*net.TCPConn).SetLinger(0)
			}
			if test.encrypted {
				c = tls.Client(c, &tls.Config{InsecureSkipVerify: true})
			}
			say(t, c, "#") // the reader stops, so what follows stays unread
			node.resume <- test.delayed
			w := (<-h.conns).w
			release := func() {
				w.Lock()
				defer w.Unlock()
				w.Hold(false)
			}
			defer release()
			for !w.(*socket).held.Load() {
				time.Sleep(time.Millisecond)
			}
			say(t, c, "unread")
			if test.closes {
				c.Close()
				for deadline := time.Now().Add(30 * time.Second); !closedByPeer(withoutTLS(w.(*socket).nc).(tcp)); time.Sleep(time.Millisecond) {
					if time.Now().After(deadline) {
						t.Fatal("the close was not detected")
					}
				}
			}
			w.Lock()
			got := Abandoned(w)
			w.Unlock()
			if got != test.want {
				t.Errorf("Abandoned returned %v, want %v", got, test.want)
			}
		})
	}
}
