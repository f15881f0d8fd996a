package socket

import (
	"fmt"
	"net"
	"testing"
	"time"

	"trine/internal/front/events"
)

func TestResetIsARefusalOnlyAfterTLSData(t *testing.T) {
	const healthCheck = signatureV2 + "\x20\x00\x00\x00"
	for sent, want := range map[string]int{healthCheck: 0, healthCheck + "\x16\x03": 1} {
		t.Run(fmt.Sprint(want, " refusals"), func(t *testing.T) {
			recorded := events.NewEvents(nil)
			h := serve(t, Options{TLS: selfSigned(t), Proxies: localProxies, Events: recorded})
			conn := h.dial(t)
			say(t, conn, sent)
			waitForSockets(t, h.Server, 1)
			_ = conn.(*net.TCPConn).SetLinger(0)
			_ = conn.Close()
			waitForSockets(t, h.Server, 0)
			if got := recorded.Since(0, ""); len(got) != want {
				t.Errorf("%q: got events %+v, want %d", sent, got, want)
			}
		})
	}
}

func waitForSockets(t *testing.T, s *Server, want int) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(time.Millisecond) {
		s.mu.Lock()
		got := len(s.conns)
		s.mu.Unlock()
		if got == want {
			return
		} else if time.Now().After(deadline) {
			t.Fatalf("the server has %d connections, want %d", got, want)
		}
	}
}
