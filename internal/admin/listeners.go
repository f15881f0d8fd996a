package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol"
	"trine/internal/service/httpjson"
)

// listenersPartPath is where nodes ask each other for their ListenerSettings.
const listenersPartPath = "/api/trine/v1/listeners/part"

// listenersWait is how long a node waits for the ListenerSettings of the others.
const listenersWait = 3 * time.Second

// NodeListeners is an element of the response to GET /listeners.
type NodeListeners struct {
	Node      core.NodeID       `json:"node"`
	Addresses map[string]string `json:"addresses"`          // the advertised ones; see core.NodeInfo
	Settings  *ListenerSettings `json:"settings,omitempty"` // nil if the node is down
}

// ListenerSettings are the settings of a node on which the configuration of a load balancer depends.
type ListenerSettings struct {
	Listeners         []Listener            `json:"listeners"`
	BrokerPorts       []protocol.BrokerPort `json:"broker_ports,omitempty"`
	ProxyProtocolFrom []netip.Prefix        `json:"proxy_protocol_from,omitempty"`
	AnonymousFrom     []netip.Prefix        `json:"anonymous_from,omitempty"`
	RequireClientCert bool                  `json:"require_client_cert,omitempty"`
}

// Listener is an open listener for clients or for HTTP.
type Listener struct {
	Name    string `json:"name"`    // its key in NodeListeners.Addresses, if it is advertised; otherwise its flag
	Flag    string `json:"flag"`    // the flag that sets its address
	Address string `json:"address"` // the host and port that it listens on
	Host    string `json:"host"`    // the node's own host name or address for it; "" if the node does not know one
}

// SetListeners sets the source of this node's ListenerSettings. Call it before Begin.
func (a *Admin) SetListeners(settings func() *ListenerSettings) { a.listenerSettings = settings }

// listenersPart describes this node's listeners to another node.
func (a *Admin) listenersPart(*side, *http.Request) (any, error) { return a.listenerSettings(), nil }

// listeners answers GET /listeners with all nodes except witnesses.
func (a *Admin) listeners(r *httpjson.Request, _ httpjson.None) ([]NodeListeners, error) {
	return a.allListeners(r.Context(), a.side.Load()), nil
}

func (a *Admin) allListeners(ctx context.Context, c *side) []NodeListeners {
	front.Refresh(ctx, c.Cluster()) // without a quorum, the last known metadata is used
	ctx, cancel := context.WithTimeout(ctx, listenersWait)
	defer cancel()
	nodes := slices.DeleteFunc(slices.Clone(c.Cluster().Nodes()), func(n core.NodeInfo) bool { return n.Witness })
	all := make([]NodeListeners, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		one := &all[i]
		one.Node, one.Addresses = n.Node, n.Addresses
		if n.Self {
			one.Settings = a.listenerSettings()
		} else if n.Reachable() {
			asking.Go(func() {
				body, err := c.nodes.Ask(ctx, n, "GET", listenersPartPath)
				if err != nil || json.Unmarshal(body, &one.Settings) != nil {
					one.Settings = nil
				}
			})
		}
	}
	asking.Wait()
	return all
}

// BalancerSocket is the name of the Unix socket for [Admin.ForBalancer] in the node's runtime directory.
const BalancerSocket = "balancer.sock"

// LocalListeners is the response to GET /listeners on the BalancerSocket.
type LocalListeners struct {
	Self  core.NodeID     `json:"self"`
	Nodes []NodeListeners `json:"nodes"`
}

// ForBalancer returns the handler for the load balancer on the node's machine. It offers /readyz and /listeners without
// a login, so serve it only on a socket that the file system protects.
func (a *Admin) ForBalancer() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /readyz", a.ready)
	mux.HandleFunc("GET /listeners", func(w http.ResponseWriter, r *http.Request) {
		c, err := a.seam()
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		_ = json.NewEncoder(w).Encode(LocalListeners{Self: c.Self().Node, Nodes: a.allListeners(r.Context(), c)}) // the client has left
	})
	return mux
}
