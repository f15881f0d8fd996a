//go:build full

package waits

import (
	"net"
	"sync"
	"testing"

	"trine/tests/support/nodes"
)

// network forwards the connections between nodes, and can hold back their bytes.
type network struct {
	mu     sync.Mutex
	held   chan struct{} // closed by the next step; nil if bytes pass freely
	chunks int           // that wait for held
}

// Hang makes all bytes wait for a step, or lets them pass.
func (n *network) Hang(on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.release(on)
}

// Step delivers the bytes that wait, and reports whether there were any.
func (n *network) Step() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	waiting := n.chunks > 0
	n.release(n.held != nil)
	return waiting
}

func (n *network) release(holdAgain bool) {
	if n.held != nil {
		close(n.held)
	}
	n.held, n.chunks = nil, 0
	if holdAgain {
		n.held = make(chan struct{})
	}
}

// ticket returns a channel for which a chunk must wait, or nil.
func (n *network) ticket() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.chunks++
	return n.held
}

// forward accepts connections on one address for another, until the test ends.
func (n *network) forward(t *testing.T, from, to string) {
	listener := nodes.Must(net.Listen("tcp", from))(t)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			caller, err := listener.Accept()
			if err != nil {
				return
			}
			callee, err := net.Dial("tcp", to)
			if err != nil {
				caller.Close()
				continue
			}
			go n.copy(callee, caller)
			go n.copy(caller, callee)
		}
	}()
}

// copy forwards one direction of a connection until it ends.
func (n *network) copy(to, from net.Conn) {
	type chunk struct {
		data   []byte
		ticket <-chan struct{}
	}
	chunks := make(chan chunk, 4096)
	go func() {
		defer to.Close()
		for c := range chunks {
			if c.ticket != nil {
				<-c.ticket
			}
			_, _ = to.Write(c.data) // the other direction notices a closed connection
		}
	}()
	defer close(chunks)
	for buffer := make([]byte, 64<<10); ; {
		size, err := from.Read(buffer)
		if err != nil {
			return
		}
		chunks <- chunk{append([]byte(nil), buffer[:size]...), n.ticket()}
	}
}
