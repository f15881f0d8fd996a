package socket

import (
	"crypto/tls"
	"net"
	"runtime"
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
	for name, test := range map[string]struct{ delayed, closes, resets, encrypted, oneWay, old, want bool }{
		"closed":          {delayed: true, closes: true, want: true},
		"reset":           {delayed: true, closes: true, resets: true, want: true},
		"closed with TLS": {delayed: true, closes: true, encrypted: true, want: true},
		"still waiting":   {delayed: true},
		"healthy node":    {closes: true},

		"one-way and just sent":     {delayed: true, closes: true, oneWay: true},
		"one-way and old":           {delayed: true, closes: true, oneWay: true, old: true, want: runtime.GOOS == "linux"},
		"one-way on a healthy node": {closes: true, oneWay: true, old: true},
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
			sent := time.Now()
			say(t, c, "unread")
			if test.old {
				time.Sleep(oneWayAgeMin + 100*time.Millisecond)
			}
			if test.closes {
				c.Close()
				for deadline := time.Now().Add(30 * time.Second); !ClientLeft(w); time.Sleep(time.Millisecond) {
					if time.Now().After(deadline) {
						t.Fatal("the close was not detected")
					}
				}
			}
			w.Lock()
			got := Abandoned(w, test.oneWay)
			w.Unlock()
			if stalled := test.oneWay && !test.old && time.Since(sent) > oneWayAgeMin/2; stalled {
				t.Log("the machine stalled, so the request may be old")
			} else if got != test.want {
				t.Errorf("Abandoned returned %v, want %v", got, test.want)
			}
		})
	}
}
