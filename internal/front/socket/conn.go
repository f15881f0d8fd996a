package socket

import (
	"crypto/tls"
	"net"

	"trine/internal/core"
	"trine/internal/front/audit"
)

// Conn is one client's connection as its protocol sees it: it is fed what arrived
// and appends what is to be sent to Wire.Out. It has no goroutine and no clock, so
// that a simulation can drive it; whoever drives it holds the Wire's lock around
// every method.
//
//	           Feed, Tick
//	open ──▶ running ──▶ ending (Wire.End, an error of Feed, the socket's end)
//	             │ Shut      │ what Out holds is written, what arrives is dropped
//	             └───────────┴──▶ Closed
type Conn interface {
	// Feed takes bytes that arrived; b is the caller's again when it returns. An
	// error ends the connection once what stands in Out was written.
	Feed(now core.Now, b []byte) error
	// Tick is called when the time it gave last has come, and once at the start; it
	// gives when it is next due, or 0 for never.
	Tick(now core.Now) core.Time
	// Drained says that all that stood in Out before is in the socket's hands.
	Drained(now core.Now)
	// Shut says that this node stops: say goodbye, then Wire.End.
	Shut(now core.Now)
	// Closed is the last call. err is nil where the client closed in order.
	Closed(now core.Now, err error)
}

// Pace says whether a connection is read.
type Pace uint8

// The paces.
const (
	Flowing Pace = iota
	Paused       // it owes or is owed more than it may, or Wire.Hold says so
	Short        // the whole node owes more than it may
)

// Paced is a Conn that is told of its pace: whoever is not read cannot be heard.
type Paced interface{ SetPace(now core.Now, p Pace) }

// Holder is a Conn that knows whether its client has unacked deliveries: to read what it says of
// them frees memory, so it is among the last that are not read.
type Holder interface{ Holds() bool }

// TeardownDeferrer is a Conn that may let Closed wait for a turn after its client has disappeared, so that a storm of
// disconnections does not delay other clients. Any other Conn is closed at once.
type TeardownDeferrer interface {
	// DefersTeardown must report false if the connection keeps anything from other clients, or would discard their
	// messages. It is called with the lock held.
	DefersTeardown() bool
}

// Thrifty is a Wire that knows the node's memory.
type Thrifty interface {
	// Stranger says whether the client has yet to prove who it is. Of those who have, one at a time is
	// read beyond 64 KiB of a request. Lock held.
	Stranger(on bool)
}

// Wire is the socket below a Conn, as the Conn may use it. Outcomes that arrive on
// the node's loop take its lock, append to Out and call Wake; within Feed, Tick,
// Drained and Shut the lock is held already and Wake is implied.
type Wire interface {
	Lock()
	// Unlock, when deferred, also recovers from a panic and closes the connection (see panics.Contain). Defer it
	// around any code that serves the client, and never around Work.End.
	Unlock()
	// Out is what is to be sent. Lock held.
	Out() *Output
	// Wake says that Out has grown or that less is owed. Lock held.
	Wake()
	// TickAt asks for a Tick at t or earlier. Lock held. A Tick that is due in 10 s or more can be 0.1 s late.
	TickAt(t core.Time)
	// Owe counts bytes that were handed to the core and are not yet answered (n < 0:
	// answered). While a connection or the node owes more than its budget, nothing is
	// read; the message that crosses the budget is admitted whole. Lock held.
	Owe(n int)
	// Gathered says how many bytes are kept of requests that have not arrived whole, and how
	// many they will have. While
	// the node has little left of its budget, it reads large ones one at a time. Lock held.
	Gathered(n, size int)
	// Hold stops the reading until it is called with false. Lock held.
	Hold(on bool)
	// Ready says that the handshake is over. Lock held.
	Ready()
	// End ends the connection after what stands in Out was written. Lock held.
	End(err error)
	Now() core.Now
	Info() Info
}

// Metered is a Wire that counts its bytes.
type Metered interface {
	// Traffic returns the connection's counts. Call it with the lock held.
	Traffic() Traffic
}

// Cutter is a Wire that can end without a goodbye, for protocols that have none.
type Cutter interface {
	// Cut resets the connection if all is sent and nothing unread. The client's next request
	// then fails at once, where one that crosses an end in order is lost without a word.
	// Otherwise nothing happens: call it again after Feed or Drained. Lock held.
	Cut()
}

// Info is what is known of a connection from its first byte on.
type Info struct {
	ID     uint64 // unique in this run of the node, never 0
	Local  net.Addr
	Remote net.Addr
	TLS    *tls.ConnectionState // nil: plain

	WebSocket bool // the connection was upgraded; see Upgrade
	Proxied   bool // it came through a proxy, so it is not local; Remote is the client's only with the PROXY protocol

	Effects *audit.Effects // of the HTTP request that a Socketless connection carries out; usually nil
}

// Loopback reports whether the client is on this machine. A proxied client never is.
func (i Info) Loopback() bool {
	a, ok := i.Remote.(*net.TCPAddr)
	return ok && !i.Proxied && a.IP.IsLoopback()
}
