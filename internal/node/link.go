package node

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	wire "trine/internal/link"
	"trine/internal/node/rawsys"
)

// windowBytes is how much of a lane may wait for the loop before it is read no
// further; pendingMax is how much may wait to be written before the link is given
// up: a peer that takes nothing for so long is not there.
const (
	windowBytes = 4 << 20
	pendingMax  = 256 << 20
)

// link is two connections to one run of a peer. It is made up and ends once.
type link struct {
	n       *Node
	of      *peer
	peer    core.Peer
	lanes   [2]*lane
	version uint8        // of frames and messages, as agreed
	told    int          // the cluster's version, as this side's Hello said
	heard   atomic.Int64 // core.Time at which the peer last said anything
	once    sync.Once
	done    chan struct{}
}

func newLink(n *Node, of *peer, p core.Peer, version uint8, told int, conns [2]net.Conn) *link {
	k := &link{n: n, of: of, peer: p, version: version, told: told, done: make(chan struct{})}
	for i, c := range conns {
		c = rawsys.Wrap(c)
		k.lanes[i] = &lane{link: k, id: core.Lane(i), conn: c, wake: make(chan struct{}, 1),
			paid: make(chan struct{}, 1)}
		k.lanes[i].now, _ = c.(*rawsys.Conn)
	}
	k.heard.Store(int64(n.now().Mono))
	return k
}

// start begins to read and write; the peer's wait group knows the four goroutines,
// and Node.Close waits for it.
func (k *link) start() {
	k.tune() // The failure timeout may have changed since the handshake.
	k.of.wait.Add(4)
	for _, l := range k.lanes {
		go newLaneReader(l).run()
		go l.write()
	}
}

// end takes the link down, for whoever notices first.
func (k *link) end(why error) {
	k.once.Do(func() {
		close(k.done)
		for _, l := range k.lanes {
			l.conn.Close()
		}
		k.of.lost(k, why)
	})
}

// lane is one of a link's connections.
type lane struct {
	link    *link
	id      core.Lane
	conn    net.Conn
	touched bool         // the loop's: something was added this turn
	now     *rawsys.Conn // nil: what is sent is the writer's

	sync.Mutex        // of who writes
	rest       []byte // what the socket did not take at once
	spare      []byte // emptied, for pending

	mu      sync.Mutex
	pending []byte // frames to be written
	counted int    // bytes of pending in the node's memory; see memory.go
	writing int    // and of what the writer has
	over    bool   // nothing is written any more
	wake    chan struct{}

	owed atomic.Int64 // bytes read that the loop has not worked off
	paid chan struct{}
}

// add encodes m behind what waits. The loop calls it, and flush at the turn's end.
func (l *lane) add(m core.Message) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.pending) > pendingMax {
		return fmt.Errorf("send buffer is full (%d bytes pending); the peer is not reading", len(l.pending))
	}
	var err error
	l.pending, err = wire.AppendFrames(l.pending, l.link.version, l.id, m)
	l.count(len(l.pending))
	return err
}

func (l *lane) flush() {
	l.touched = false
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// sendNowMax is how much a helper sends, who does not wait for the peer.
const sendNowMax = 64 << 10

// help sends what waits as far as the socket takes it. The caller may hold the loop.
func (l *lane) help() {
	l.touched = false
	if l.now != nil && l.TryLock() {
		l.mu.Lock()
		little := len(l.rest) == 0 && len(l.pending) <= sendNowMax
		l.mu.Unlock()
		if little {
			b := l.take()
			l.rest = b[l.now.TryWrite(b):] // an error comes again, to the writer
		}
		done := len(l.rest) == 0
		l.Unlock()
		if done && !l.waits() {
			return
		}
	}
	l.flush()
}

func (l *lane) waits() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.pending) > 0
}

// take has the caller write what waits.
func (l *lane) take() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.pending
	l.taken()
	l.pending = l.spare[:0]
	if l.spare = b; cap(b) > 1<<20 {
		l.spare = nil
	}
	return b
}

// write is the goroutine that writes what waits, all at once.
func (l *lane) write() {
	defer l.link.of.wait.Done()
	defer l.sent(true)
	for {
		select {
		case <-l.wake:
		case <-l.link.done:
			return
		}
		l.Lock()
		b, err := l.rest, error(nil)
		if l.rest = nil; len(b) > 0 {
			_, err = l.conn.Write(b)
		}
		if b = l.take(); err == nil && len(b) > 0 {
			_, err = l.conn.Write(b)
		}
		l.Unlock()
		if len(b) >= unsentMin {
			l.sent(false)
		}
		if err != nil {
			l.link.end(err)
			return
		}
	}
}

var (
	errEnded  = errors.New("peer connection closed")
	errRaised = errors.New("reconnecting because the cluster version was raised")
)

// pay says that the loop has worked off so many bytes.
func (l *lane) pay(bytes int) {
	if l.owed.Add(-int64(bytes)) <= windowBytes {
		select {
		case l.paid <- struct{}{}:
		default:
		}
	}
}
