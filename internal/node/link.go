package node

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/node/rawsys"
	wire "trine/internal/peerwire"
)

// windowBytes is how much may wait for the event loops before a link is read no further. Its bulk lanes have equal
// shares, but at least windowMin.
const (
	windowBytes = 4 << 20
	windowMin   = 1 << 20
)

// link is the connections to one run of a peer. It is established once, and ends as a whole.
type link struct {
	n        *Node
	of       *peer
	peer     core.Peer
	lanes    []*lane                // the control lane, and then the bulk lanes
	window   int64                  // of each bulk lane
	version  uint8                  // of frames and messages, as agreed
	limit    int                    // of a message, in both directions
	told     int                    // the cluster's version, as this side's Hello said
	reported int                    // and as the peer's Hello said
	heard    atomic.Int64           // core.Time at which the peer last said anything
	pending  atomic.Int64           // the sum of the lanes' weights
	unsent   atomic.Int64           // its part of memory.unsent
	fullAt   atomic.Int64           // core.Time since which pending has exceeded its limit, or 0
	stats    []core.ConnectionStats // see measureNetwork
	once     sync.Once
	done     chan struct{}
}

func newLink(n *Node, of *peer, remote wire.Hello, told int, conns []net.Conn) *link {
	p := remote.Peer
	version, _ := remote.Common()
	k := &link{n: n, of: of, peer: p, version: version, limit: core.PeerMessageBytesMax, told: told, reported: remote.Version,
		done: make(chan struct{}), window: int64(max(windowBytes/(len(conns)-1), windowMin)), stats: make([]core.ConnectionStats, len(conns))}
	for i, c := range conns {
		l := &lane{link: k, kind: min(core.Lane(i), core.LaneBulk), conn: rawsys.Wrap(c),
			wake: make(chan struct{}, 1), paid: make(chan struct{}, 1),
			readerRegion: fmt.Sprintf("peer reader#%d.%d", p.Node, i),
			writerRegion: fmt.Sprintf("peer writer#%d.%d", p.Node, i)}
		l.pending = wire.SendQueue{Version: version, Lane: l.kind}
		l.raw, _ = l.conn.(*rawsys.Conn)
		k.lanes = append(k.lanes, l)
	}
	k.heard.Store(int64(n.mono()))
	return k
}

// start begins to read and write; the peer's wait group knows the goroutines,
// and Node.Close waits for it.
func (k *link) start() {
	k.tune() // The failure timeout may have changed since the handshake.
	k.of.wait.Add(2 * len(k.lanes))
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
			if why == errStalled {
				abort(l.conn)
			}
			l.conn.Close()
		}
		k.of.lost(k, why)
	})
}

// lane is one of a link's connections. See lanereader.go and lanewriter.go.
type lane struct {
	link *link
	kind core.Lane
	conn net.Conn
	raw  *rawsys.Conn // conn, if it can be written without waiting; nil with TLS

	readerRegion, writerRegion string // names in execution traces

	writeMu   sync.Mutex // held while sealing and writing
	sending   wire.Batch // taken from pending
	unwritten [][]byte   // the part of sending that the socket has not accepted yet
	mustCount bool       // sending counts in the node's memory
	shallow   bool       // the socket accepts little unsent data; see take

	mu      sync.Mutex
	pending wire.SendQueue
	counted int  // bytes of pending in the node's memory; see memory.go
	writing int  // and of sending
	weight  int  // of pending, as it counts toward pendingMax
	backlog int  // bytes to take until weight is reset
	over    bool // nothing is written any more
	wake    chan struct{}

	owed atomic.Int64 // bytes read that the loop has not worked off
	paid chan struct{}

	// See core.ConnectionStats.
	bytesWritten, bytesRead atomic.Uint64
	reading                 atomic.Bool
}

var (
	errEnded  = errors.New("peer connection closed")
	errRaised = errors.New("reconnecting because the cluster version was raised")
)

// pay says that the loop has worked off so many bytes.
func (l *lane) pay(bytes int) {
	if l.owed.Add(-int64(bytes)) <= l.link.window {
		select {
		case l.paid <- struct{}{}:
		default:
		}
	}
}
