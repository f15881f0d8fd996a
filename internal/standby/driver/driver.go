package driver

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"

	"trine/internal/backup"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
	"trine/internal/service/httpjson"
	"trine/internal/service/links"
	"trine/internal/service/monitor"
	"trine/internal/standby"
)

// Path is the prefix of the HTTP routes that a Driver serves.
const Path = "/api/trine/v1/standby/"

// Options are the dependencies of a Driver.
type Options struct {
	Core    backup.Core
	Manager *links.Manager
	Gate    *auth.Gate
	Budget  *socket.Budget
	Roster  *socket.Roster
	Clock   func() core.Now
	Log     *slog.Logger

	Survey   func() (*monitor.Survey, error)
	Protocol func(interop.Protocol) bulk.Protocol // returns nil for a protocol that is disabled

	// Resume lets the node change its streams. A node that starts with a link leaves them unchanged until then.
	Resume func()
}

// Driver implements standby links on one node. It is safe for concurrent use.
type Driver struct {
	o       Options
	cluster front.Cluster
	env     *env
	mux     *httpjson.Mux

	running context.Context // ends with Close
	stop    context.CancelFunc

	link   atomic.Pointer[localLink] // nil if the cluster has no standby link
	gate   gate
	runner atomic.Pointer[runner] // nil unless this node runs the link
	watch  sync.Once
}

// localLink is this cluster's end of the link, as of the last change in the catalog.
type localLink struct {
	links.Link
	config
	state         standby.State
	stateRevision core.Revision
	readOnly      bool // core.ReadOnlyKey exists
}

// New returns the driver of a node. Call it before the node accepts clients. If the cluster is a primary, New waits
// briefly to learn whether the other cluster has taken over.
func New(o Options) *Driver {
	d := &Driver{o: o, cluster: o.Core.Cluster(), mux: new(httpjson.Mux)}
	d.running, d.stop = context.WithCancel(context.Background())
	d.env = &env{core: o.Core, clock: o.Clock, post: new(executor).post, callNode: d.callProgress}
	d.gate.checked = make(chan struct{})
	d.routePeer()
	for _, prefix := range []string{standby.StateKey, links.Prefix, core.ReadOnlyKey} {
		d.cluster.Watch(prefix, func([]core.Document) { d.refresh() })
	}
	d.refresh()
	d.awaitStartCheck()
	return d
}

// Close ends the requests that are in progress.
func (d *Driver) Close() { d.stop() }

// ServeHTTP serves the routes below Path.
func (d *Driver) ServeHTTP(w http.ResponseWriter, r *http.Request) { d.mux.ServeHTTP(w, r) }

// Routes implements httpjson.Router.
func (d *Driver) Routes() []string { return d.mux.Routes() }

// refresh reads the link from the catalog, and adjusts the gate. It can run on the node's event loop.
func (d *Driver) refresh() {
	d.gate.mu.Lock()
	defer d.gate.mu.Unlock()
	l := d.readLink()
	d.link.Store(l)
	d.adjustGate(l)
}

func (d *Driver) readLink() *localLink {
	stored, found := d.cluster.Get(standby.StateKey)
	if !found {
		return nil
	}
	l := &localLink{stateRevision: stored.Revision}
	var err error
	if l.state, err = standby.ParseState(stored.Value); err != nil {
		d.o.Log.Error("failed to read the state of the standby link", "err", err)
	}
	_, l.readOnly = d.cluster.Get(core.ReadOnlyKey)
	for _, l.Link = range d.o.Manager.List(links.Standby) {
		if l.config, err = parseConfig(l.Link); err != nil {
			d.o.Log.Error("failed to read the standby link", "link", l.Name, "err", err)
		}
	}
	return l
}

// put changes the catalog, and waits until this node's copy contains the result.
func (d *Driver) put(ctx context.Context, changes ...core.Change) error {
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	_, err := front.Await(ctx, func(done func(core.Revision, error)) { d.cluster.Put(changes, done) })
	if syncErr := front.Agreed(ctx, d.cluster); err == nil {
		err = syncErr
	}
	return err
}

// forAdministrators returns the handler of a request that a new standby sends with an administrator's login.
func (d *Driver) forAdministrators(handle func(*http.Request) (any, error)) http.HandlerFunc {
	route := httpjson.Stream[json.RawMessage, any](httpjson.Spec{Access: httpjson.Administrator},
		func(w http.ResponseWriter, r *httpjson.Request, _ httpjson.None) error {
			result, err := handle(r.Request)
			if err == nil {
				r.Respond(w, http.StatusOK, result)
			}
			return err
		})
	return func(w http.ResponseWriter, r *http.Request) {
		httpjson.API{Gate: d.o.Gate, Cluster: d.cluster}.Serve(&route, w, r)
	}
}

func marshal(v any) []byte {
	b, err := json.Marshal(v)
	core.Assert(err == nil, "failed to encode JSON: %v", err)
	return b
}
