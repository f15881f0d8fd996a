package socket

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"
)

// resumedNode has long caught up after its interruptions, so it reports no request as delayed.
type resumedNode struct {
	idle
	interruptions *atomic.Uint32
}

func (n resumedNode) Interruptions() uint32 { return n.interruptions.Load() }

func TestFirstRequestAfterAnInterruptionIsAbandonedOnlyOnAnOlderConnectionThatWasClosed(t *testing.T) {
	for name, test := range map[string]struct{ older, closes, want bool }{
		"older and closed": {older: true, closes: true, want: true},
		"older and open":   {older: true},
		"newer and closed": {closes: true},
	} {
		t.Run(name, func(t *testing.T) {
			node := resumedNode{interruptions: &atomic.Uint32{}}
			h := serve(t, Options{Work: node})
			if !test.older {
				node.interruptions.Add(1)
			}
			c := h.dial(t)
			say(t, c, "login")
			w := (<-h.conns).w
			await := func(what string, holds func() bool) {
				for deadline := time.Now().Add(30 * time.Second); !holds(); time.Sleep(time.Millisecond) {
					if time.Now().After(deadline) {
						t.Fatal("timed out waiting for", what)
					}
				}
			}
			await("the first input", func() bool { return w.(*socket).retransmissions.interruptions.Load() != 0 })
			if test.older {
				node.interruptions.Add(1)
			}
			say(t, c, "#") // the reader stops, so the socket stays open
			await("the request", w.(*socket).held.Load)
			if test.closes {
				c.Close()
				await("the close", func() bool { return ClientLeft(w) })
			}
			w.Lock()
			defer w.Unlock()
			if abandoned, retransmitted := Abandoned(w, Awaited), Retransmitted(w); abandoned != test.want || retransmitted != test.want {
				t.Errorf("Abandoned returned %v and Retransmitted %v, want %v", abandoned, retransmitted, test.want)
			}
			w.Hold(false)
		})
	}
}

func TestHTTPRequestIsSuspectOnlyOnAConnectionThatPredatesAnInterruption(t *testing.T) {
	node := resumedNode{interruptions: &atomic.Uint32{}}
	connect := func() *http.Request {
		return (&http.Request{}).WithContext(HTTPContext(context.Background(), &net.UnixConn{}))
	}
	older := connect()
	before := HTTPRetransmitted(older, node)
	node.interruptions.Add(1)
	after, newer := HTTPRetransmitted(older, node), HTTPRetransmitted(connect(), node)
	if before || !after || newer {
		t.Errorf("suspect before the interruption: %v; after it: %v; on a newer connection: %v", before, after, newer)
	}
}
