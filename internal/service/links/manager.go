package links

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/util/outbound"
)

// Limits of a Spec and of a Status.
const (
	addressesMax = 32
	objectsMax   = 1000
	warningsMax  = 100
)

// statusTimeout is how long Status waits for the node that runs a link.
const statusTimeout = 2 * time.Second

// Options are the dependencies of a Manager. Events may be nil.
type Options struct {
	Core   front.Core
	Call   auth.Call
	Policy *outbound.Policy
	Budget *socket.Budget
	Events *events.Events
	Log    *slog.Logger
}

// Manager stores the cluster's links, and runs this node's share of them. It is safe for concurrent use. Its methods
// do not check permissions.
type Manager struct {
	o       Options
	cluster front.Cluster

	// Commands have their own connections, so that long ones cannot delay other requests.
	requests, commands *auth.Nodes

	wake    chan struct{}
	stop    context.CancelFunc
	stopped chan struct{}

	mu      sync.Mutex
	drivers map[Kind]Driver
	workers map[string]*worker // by the link's name
}

// NewManager returns a manager. Register the drivers, serve it at NodePath, and then call Start.
func NewManager(o Options) *Manager {
	cluster := o.Core.Cluster()
	return &Manager{o: o, cluster: cluster,
		requests: auth.NewNodes(cluster, o.Call), commands: auth.NewNodes(cluster, o.Call),
		wake: make(chan struct{}, 1), stopped: make(chan struct{}),
		drivers: map[Kind]Driver{}, workers: map[string]*worker{}}
}

// Register adds the driver for a kind of link.
func (m *Manager) Register(kind Kind, d Driver) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.drivers[kind] = d
}

func (m *Manager) driver(kind Kind) (Driver, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch d := m.drivers[kind]; {
	case d != nil:
		return d, nil
	case kind == Standby || kind == Kafka || kind == RabbitMQ:
		return nil, Errorf(core.Invalid, "this node cannot run %s links, because it does not serve the protocol", kind)
	}
	return nil, Errorf(core.Invalid, "unknown kind of link %.40q (use standby, kafka or rabbitmq)", kind)
}

// checkAddresses refuses URLs that are malformed or contain credentials, because status shows them.
func (s Spec) checkAddresses() error {
	if len(s.From) > addressesMax || len(s.Advertise) > addressesMax {
		return Errorf(core.Invalid, "too many addresses (maximum %d)", addressesMax)
	}
	urls := slices.Concat(s.From, s.Advertise)
	if s.Management != "" {
		urls = append(urls, s.Management)
	}
	for _, text := range urls {
		if _, err := ParseURL(text); err != nil {
			return err
		}
	}
	return nil
}

// CheckCreate returns why a link cannot be created, as far as that is known without contacting the source.
func (m *Manager) CheckCreate(name string, spec Spec) error {
	if _, err := m.driver(spec.Kind); err != nil {
		return err
	}
	if len(spec.From) == 0 {
		return Errorf(core.Invalid, "the address of the source is required")
	}
	return cmp.Or(spec.checkAddresses(), m.checkNew(Link{Name: name, Kind: spec.Kind, Selection: spec.Selection()}))
}

// Create validates a link with its driver, and stores it.
func (m *Manager) Create(ctx context.Context, name string, spec Spec, by auth.Principal) (err error) {
	if err := cmp.Or(front.Agreed(ctx, m.cluster), m.CheckCreate(name, spec)); err != nil { // before the driver changes the source
		return err
	}
	d, _ := m.driver(spec.Kind)
	link := Link{Name: name, Kind: spec.Kind, Selection: spec.Selection(), Creator: by.User, CreatorBackend: by.AuditBackend()}
	var changes []core.Change
	if link.Config, changes, err = d.Create(ctx, name, spec, by); err != nil {
		return err
	}
	return m.Store(ctx, link, changes...)
}

// CheckUpdate is like CheckCreate for Update. It returns the current link.
func (m *Manager) CheckUpdate(name string, spec Spec) (Link, error) {
	link, ok := m.Get(name)
	switch {
	case !ok:
		return link, notFound(name)
	case spec.Kind != "" && spec.Kind != link.Kind:
		return link, Errorf(core.Invalid, "link %q is a %s link, and its kind cannot be changed", name, link.Kind)
	case spec.Selection().Strings() != nil:
		return link, Errorf(core.Invalid, "the selection of link %q cannot be changed", name)
	}
	return link, spec.checkAddresses()
}

// Update replaces the addresses and credentials of a link.
func (m *Manager) Update(ctx context.Context, name string, spec Spec) error {
	if err := front.Agreed(ctx, m.cluster); err != nil {
		return err
	}
	link, err := m.CheckUpdate(name, spec)
	if err != nil {
		return err
	}
	spec.Kind = link.Kind
	d, err := m.driver(link.Kind)
	if err != nil {
		return err
	}
	if link.Config, err = d.Update(ctx, link, spec); err != nil {
		return err
	}
	return m.Replace(ctx, link)
}

// Status returns the status of a link. If the node that runs it does not respond, the result contains what this node
// knows, with an unknown lag and backlog.
func (m *Manager) Status(ctx context.Context, name string) (Status, error) {
	link, err := m.find(ctx, name)
	if err != nil {
		return Status{}, err
	}
	return m.statusOf(ctx, link), nil
}

// Statuses returns the status of every link, without its objects.
func (m *Manager) Statuses(ctx context.Context) []Status {
	all := m.List("")
	statuses := make([]Status, len(all))
	var wait sync.WaitGroup
	for i, link := range all {
		wait.Go(func() {
			statuses[i] = m.statusOf(ctx, link)
			statuses[i].Objects = nil
		})
	}
	wait.Wait()
	return statuses
}

func (m *Manager) statusOf(ctx context.Context, link Link) (s Status) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	response, err := m.route(ctx, call{Op: opStatus, Link: link.Name})
	if err == nil {
		err = json.Unmarshal(response, &s)
	}
	if err == nil {
		return s
	}
	s = m.Describe(link)
	switch {
	case s.Node == 0:
		s.Error = "no node runs the link"
	case ctx.Err() != nil:
		s.Error = fmt.Sprintf("node %d, which runs the link, is not responding", s.Node)
	default:
		s.Error = httpjson.Message(err)
	}
	return s
}

// Describe returns what this node knows about a link without asking another node.
func (m *Manager) Describe(link Link) (s Status) {
	if d, _ := m.driver(link.Kind); d != nil {
		if describer, ok := d.(Describer); ok {
			s = describer.Describe(link)
		}
	}
	s.Stale, s.Connected, s.LagMs, s.Backlog = true, false, -1, -1
	return complete(s, link, m.Node(link.Name))
}

// complete sets the fields of a status that belong to the Manager, and applies the limits.
func complete(s Status, link Link, node core.NodeID) Status {
	s.Name, s.Kind, s.Node, s.Phase = link.Name, link.Kind, node, cmp.Or(s.Phase, PhaseUnknown)
	if s.Peer == nil {
		s.Peer = []string{}
	}
	if s.Selection == nil {
		s.Selection = link.Selection.Strings()
	}
	problems := 0
	for _, o := range s.Objects {
		if o.Problem != "" {
			problems++
		}
	}
	s.Problems = max(s.Problems, problems)
	s.Objects = s.Objects[:min(len(s.Objects), objectsMax)]
	if more := len(s.Warnings) - warningsMax; more > 0 {
		s.Warnings = append(s.Warnings[:warningsMax:warningsMax], fmt.Sprintf("other warnings: %d", more))
	}
	return s
}

// Command runs a command on the node that runs a link, and returns its result as JSON. See also [Interrupted].
func (m *Manager) Command(ctx context.Context, name, verb string, args json.RawMessage, by auth.Principal) (json.RawMessage, error) {
	if len(args) == 0 {
		args = json.RawMessage("{}")
	}
	return m.route(ctx, call{Op: opCommand, Link: name, Verb: verb, By: encodePrincipal(by), body: args})
}

// Check refuses arguments that a driver would ignore.
func (args CutoverArgs) Check() error {
	switch {
	case args.TimeoutMs < 0:
		return Errorf(core.Invalid, "invalid timeout_ms %d: it must not be negative", args.TimeoutMs)
	case args.Abort && (args.DryRun || args.Force || len(args.Topics) > 0 || args.Confirmed != nil):
		return Errorf(core.Invalid, "abort undoes the whole unfinished cutover, and cannot be combined with topics, "+
			"confirmed, dry_run or force")
	}
	return nil
}

// Delete deletes a link, unless its runner refuses.
func (m *Manager) Delete(ctx context.Context, name string, force bool) error {
	_, err := m.route(ctx, call{Op: opDelete, Link: name, Force: force})
	if err == nil {
		_ = front.Agreed(ctx, m.cluster) // so that this node no longer lists the link
	}
	return err
}

// Send passes a request to the runner of a link, which must be a [Server].
func (m *Manager) Send(ctx context.Context, name string, request []byte) ([]byte, error) {
	return m.route(ctx, call{Op: opSend, Link: name, body: request})
}

// CallNode passes a request to a driver on any node, which must be a [NodeServer].
func (m *Manager) CallNode(ctx context.Context, node core.NodeID, kind Kind, request []byte) ([]byte, error) {
	return m.callOn(ctx, node, call{Op: opNode, Kind: kind, body: request})
}

// find is Get for a caller that may have created the link through another node.
func (m *Manager) find(ctx context.Context, name string) (Link, error) {
	if link, ok := m.Get(name); ok {
		return link, nil
	}
	if err := front.Agreed(ctx, m.cluster); err != nil {
		return Link{}, err
	}
	if link, ok := m.Get(name); ok {
		return link, nil
	}
	return Link{}, notFound(name)
}
