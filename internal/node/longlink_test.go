package node

import (
	"net"
	"sync"
	"testing"
	"time"

	"trine/internal/core"
)

// delayingRelay returns an address whose connections are forwarded to target, with a delay before each write.
func delayingRelay(t *testing.T, target string, delay time.Duration) string {
	l, err := net.Listen("tcp", ownHost+":0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(func() { l.Close(); running.Wait() })
	forward := func(to, from net.Conn) {
		defer to.Close()
		for b := make([]byte, 64<<10); ; {
			n, err := from.Read(b)
			if err != nil {
				return
			}
			time.Sleep(delay)
			to.Write(b[:n])
		}
	}
	running.Go(func() {
		for caller, err := l.Accept(); err == nil; caller, err = l.Accept() {
			callee, err := net.Dial("tcp", target)
			if err != nil {
				caller.Close()
				continue
			}
			running.Go(func() { forward(callee, caller) })
			running.Go(func() { forward(caller, callee) })
		}
	})
	return l.Addr().String()
}

// With TLS, the handshakes of the control connection and then of the bulk connections take longer together than each may.
func TestLinkIsEstablishedWithARoundTripOf300Milliseconds(t *testing.T) {
	t.Parallel()
	const secret = "a secret that is long enough for a cluster"
	free := freeAddresses(t, 2)
	at := map[core.NodeID]string{1: free[0], 2: delayingRelay(t, free[1], 150*time.Millisecond)}
	b := mustStart(t, setup{id: 2, listen: free[1], peers: at, secret: secret})
	a := mustStart(t, setup{id: 1, listen: free[0], peers: at, secret: secret})
	eventually(t, "the link is up", func() bool { return a.script.count("up 2") > 0 && b.script.count("up 1") > 0 }, a, b)
}
