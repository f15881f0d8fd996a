package protocol

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/interop"
	"trine/internal/front/replicas"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
	"trine/internal/service/counters"
	"trine/internal/service/definitions"
	"trine/internal/service/httpjson"
	"trine/internal/service/limits"
	"trine/internal/service/links"
	"trine/internal/service/monitor"
	"trine/internal/service/tier"
	"trine/internal/util/outbound"
	"trine/internal/util/prom"
)

// Host is what a node offers to its protocols. All fields are set, except BrokerPorts. Protocol, Traffic and Live are specific to the
// protocol whose Serve is running, so copy them if they are needed later.
type Host struct {
	Node
	Protocol   interop.Protocol // that is being served
	Release    string           // of this program
	Core       front.Broker
	Work       front.Work
	Copying    func(core.Copying)                  // how fast copies may be filled
	Call       func(core.NodeID) (net.Conn, error) // the front ends of another node
	Disk       func() (total, free int64)          // bytes where the data is
	Room       func() (free, least int64)          // bytes there, and below how many the node takes nothing
	Unflushed  func() int64                        // bytes that are written and not yet flushed
	Activity   func() uint64                       // changes while clients of any protocol send or receive messages on this node
	Gate       *auth.Gate                          // the users of all protocols
	Limits     *limits.Limiter
	Traffic    *counters.Meter
	Budget     *socket.Budget
	Outbound   *outbound.Policy   // for connections to other brokers
	Links      *links.Manager     // runs the links to other clusters
	Tier       *tier.Service      // Core already reads through it
	RequestMax int                // bytes that one request may have
	MemoryMax  int64              // bytes that the process may use; 0: unknown
	ClientTLS  *tls.Config        // for listeners with TLS; nil: no certificate is configured
	Proxies    socket.Proxies     // for all client listeners; empty: the PROXY protocol is off
	Secured    []Secured          // all listeners with TLS
	ClusterID  func() string      // "" while the cluster has none
	Led        *monitor.Led       // figures of what this node leads
	Replicas   *replicas.Registry // what the default number of replicas applies to
	HTTP       HTTP
	Clock      func() core.Now
	Log        *slog.Logger

	// Fail stops the node with an error that a protocol finds after Serve has returned.
	Fail func(error)
	// Listen opens a listener. flag is the one by which its address is set.
	Listen func(flag, at string) (net.Listener, error)
	// Live has a setting change while the node runs: take takes it over from next into now. key is the setting's in
	// the protocol's part of the configuration file.
	Live func(key string, take func(now, next Settings))

	// BrokerPorts returns the ports beside RocketMQ's broker port. That protocol sets it; it is nil without one.
	BrokerPorts func() []BrokerPort

	clusterName atomic.Pointer[func() string]
	servers     []Server
	closers     []func()
}

// ClusterName returns what operators call the cluster; "" before a protocol has said it.
func (h *Host) ClusterName() string {
	if name := h.clusterName.Load(); name != nil {
		return (*name)()
	}
	return ""
}

// Names takes what returns the cluster's name, from the protocol whose operators give it.
func (h *Host) Names(cluster func() string) { h.clusterName.Store(&cluster) }

// Secured is a listener that speaks TLS, with the files of its certificate and of who signs clients'.
type Secured struct{ Protocol, At, Cert, CA string }

// HTTP is where all protocols show metrics, and answer operators.
type HTTP interface {
	Handle(pattern string, h http.Handler)
	Route(routes ...httpjson.Route)    // endpoints of Trine's API
	Define(p definitions.Provider)     // sections of trine definitions
	Expose(path string, s prom.Source) // metrics
	Tell(s monitor.Source)             // groups and clients
	Operate(q monitor.Queues)          // queues that operators change by their protocol's rules
	WhoAmI() http.Handler              // GET /api/whoami, where no protocol answers it
	Survey() (*monitor.Survey, error)  // of all nodes, once this one serves
	Events() *events.Events            // what clients are refused
	Roster() *socket.Roster            // who is connected

	// DelayReadiness makes the node's readiness probe fail with the given reason until done is called.
	DelayReadiness(reason error) (done func())
	// ServeBulk registers a protocol for trine produce and trine consume.
	ServeBulk(name interop.Protocol, p bulk.Protocol)
	// ListJobs registers a function that returns the protocol's jobs for a name, which auth.NameMatches interprets.
	ListJobs(of func(user string) []Job)
	// DisconnectUser closes the connections of all protocols that a name selects and that the caller may close.
	DisconnectUser(ctx context.Context, caller auth.Principal, name, reason string) error
}

// Job is something that runs in a user's name without a client, such as a shovel.
type Job struct {
	Kind   string `json:"kind"`
	VHost  string `json:"vhost,omitempty"`
	Name   string `json:"name"`
	Reason string `json:"reason"` // how it is related to the user
}

// Server is what serves a listener.
type Server interface {
	Shutdown(ctx context.Context) error
}

// Open serves a protocol's connections at an address, unless that is off. name is the listener's, which begins with
// the flag of its address.
func (h *Host) Open(name, at string, o socket.Options) error {
	if at == Off {
		return nil
	}
	l, err := h.Listen(name, at)
	if err != nil {
		return err
	}
	o.Name, o.Protocol, o.Budget, o.Work, o.Clock, o.Log = name, string(h.Protocol), h.Budget, h.Work, h.Clock, h.Log
	o.Events, o.Roster, o.Proxies = h.HTTP.Events(), h.HTTP.Roster(), h.Proxies
	h.Serving(socket.Serve(l, o))
	return nil
}

// Serving has a server end with the node, before anything that is to be closed.
func (h *Host) Serving(s Server) { h.servers = append(h.servers, s) }

// Closing has something closed when the node ends.
func (h *Host) Closing(f func()) { h.closers = append(h.closers, f) }

// Stop lets all connections end, at once, and waits for them.
func (h *Host) Stop(ctx context.Context) {
	var wait sync.WaitGroup
	for _, s := range h.servers {
		wait.Go(func() { _ = s.Shutdown(ctx) }) // who did not leave in time was cut
	}
	wait.Wait()
	for _, c := range h.closers {
		c()
	}
}
