package operations

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/service/auth"
	"trine/internal/service/operation"
)

// Timeout limits each wait for the cluster.
const Timeout = 10 * time.Second

type object = apijson.Object

// Op is a planned action. Its result reports whether it has created its object.
type Op = operation.Op[bool]

// Service is what the actions of one node use.
type Service struct {
	Front     *amqp091.Front
	Log       *slog.Logger
	Transfers *transfer.Supervisor // runs shovels and federation links; it is optional
	Activity  func() uint64        // see background.NewWindow; if it is nil, imports do not give way to clients
	HasBucket bool                 // policies may enable tiered storage
	Autostart bool                 // the transfers of --definitions are started
}

// Gate returns the user store, or nil if the node has none.
func (s *Service) Gate() *auth.Gate {
	g, _ := s.Front.Gate().(*auth.Gate)
	return g
}

// Users returns the users and their permissions. It is empty without a user store.
func (s *Service) Users() *auth.Snapshot {
	if g := s.Gate(); g != nil {
		return g.Snapshot()
	}
	return &auth.Snapshot{}
}

// Cluster returns the cluster metadata.
func (s *Service) Cluster() front.Cluster { return s.Front.Core().Cluster() }

// NodeNamed returns the node that clients know by a name, or nil.
func (s *Service) NodeNamed(name string) *core.NodeInfo {
	for _, n := range s.Cluster().Nodes() {
		if topology.NodeName(n.Node) == name {
			return &n
		}
	}
	return nil
}

// Sync waits until this node's metadata includes every earlier change. It fails if the client has left by then: a
// request that waited at a frozen node must not undo what the client has since done through another node.
func (s *Service) Sync(ctx context.Context) error {
	err := await(ctx, s.Cluster().Sync)
	if ctx.Err() != nil {
		return apijson.ErrTimeout
	}
	return err
}

// await starts a request to the cluster, and returns its result or apijson.ErrTimeout.
func await(ctx context.Context, start func(done func(error))) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	err := front.AwaitDone(ctx, start)
	if err != nil && ctx.Err() != nil {
		return apijson.ErrTimeout
	}
	return apijson.FromCluster(err)
}

// Origin says where a Session's requests come from.
type Origin uint8

// The origins. Definitions need no permissions for queues and exchanges.
const (
	Request   Origin = iota // a request for one object
	Import                  // definitions, whose queues and exchanges are skipped if they exist
	Startup                 // the import of --definitions
	Migration               // an entry of another broker's definitions, whose transfers are not started
	Apply                   // definitions that the cluster must match afterward
)

func (o Origin) skipsExisting() bool { return o != Request && o != Apply }

// Session plans the actions of one caller. Each action is validated against the state that the earlier ones will produce,
// so they must be applied in the same order. It is not safe for concurrent use.
type Session struct {
	*Service
	Caller        auth.Principal
	Client        socket.Info
	Administrator bool
	Origin        Origin

	// SkipCounts omits from plans what is expensive to find out. Set it if the plan is neither shown nor confirmed.
	SkipCounts bool

	planned   planned
	permits   map[auth.Grant]core.Change // saves compiling the patterns of a plan again
	tolerance func(core.Policy) int      // see survives
}

// Fork returns a session in which changes of policies can be tried without affecting s.
func (s *Session) Fork() *Session {
	fork := *s
	fork.planned.policies = s.policies().Clone()
	return &fork
}

// resource identifies an object of a known kind.
type resource struct{ vhost, name string }

// planned is what the earlier actions of a Session will create or change.
type planned struct {
	access      []core.Change
	users       map[string]bool
	vhosts      map[string]topology.HostDoc
	queueLimits map[string]int
	queueCounts map[string]int // of the new queues
	queues      map[resource]*topology.Queue
	exchanges   map[resource]*topology.Exchange
	policies    *topology.PolicySet // see Session.policies
}

func put[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[key] = value
}

// vhost returns a virtual host as it will be.
func (s *Session) vhost(name string) (topology.HostDoc, bool) {
	if d, ok := s.planned.vhosts[name]; ok {
		return d, true
	}
	h, ok := s.Front.View().Host(name)
	return h.HostDoc, ok
}

func (s *Session) queue(vhost, name string) *topology.Queue {
	return cmp.Or(s.Front.View().Queue(vhost, name), s.planned.queues[resource{vhost, name}])
}

func (s *Session) exchange(vhost, name string) *topology.Exchange {
	if _, isNew := s.planned.vhosts[vhost]; isNew && topology.Predeclared(name) != nil {
		return topology.Predeclared(name)
	}
	return cmp.Or(s.Front.View().Exchange(vhost, name), s.planned.exchanges[resource{vhost, name}])
}

func (s *Session) policies() *topology.PolicySet {
	if s.planned.policies == nil {
		s.planned.policies = s.Front.View().PolicySet()
	}
	return s.planned.policies
}

// noVHost returns the error for an object whose virtual host does not exist.
func (s *Session) noVHost(name string) error {
	if s.Origin == Request {
		return NoVHost(name)
	}
	return apijson.Bad(fmt.Sprintf("Please create virtual host %q prior to importing definitions.", name)).
		Explain(core.Invalid, "virtual host %q does not exist; create it, or add it to the section vhosts", name)
}

// NoVHost returns the error for a request in a virtual host that does not exist.
func NoVHost(name string) error {
	return apijson.NotFound("vhost_not_found").Explain(core.NotExist, "virtual host %q not found", name)
}

// Entry is a request that can be an entry of a definitions file.
type Entry interface {
	// Subject returns the kind, virtual host and name of the request's object.
	Subject() operation.Change
}

// EntryName names an entry in errors.
func EntryName(e Entry) string {
	c := e.Subject()
	if c.VHost == "/" { // which Object omits
		return c.Object() + ` in virtual host "/"`
	}
	return c.Object()
}

// failed adds the name of an entry to its error, unless the request is only about that entry.
func (s *Session) failed(e Entry, err error) error {
	if s.Origin == Request || s.Origin == Migration {
		return err
	}
	return &apijson.EntryError{Entry: EntryName(e), Err: err}
}

// Mode says what a request expects of the object that it stores.
type Mode string

// The modes.
const (
	Replace Mode = ""       // it may exist
	Create  Mode = "create" // it must not exist
	Alter   Mode = "alter"  // it must exist, and keeps the fields that the request omits
)

// begin returns the description of a change that stores an object, or an error if the mode forbids it.
func (m Mode) begin(e Entry, exists bool) (operation.Change, error) {
	c := e.Subject()
	switch {
	case exists && m == Create:
		return c, apijson.NewError(http.StatusConflict, "conflict", c.Kind+" '"+c.Name+"' already exists").
			Explain(core.Exist, "%s already exists", c.Object())
	case exists:
		c.Action = operation.Update
	case m == Alter:
		return c, Missing(e)
	default:
		c.Action = operation.Create
	}
	return c, nil
}

// Missing returns the error for an object that does not exist.
func Missing(e Entry) error {
	c := e.Subject()
	return apijson.ErrNotFound.Explain(core.NotExist, "%s not found", c.Object())
}

func deletion(e Entry) operation.Change {
	c := e.Subject()
	c.Action = operation.Delete
	return c
}

// run returns the description of an action that leaves its object's definition as it is.
func run(e Entry, verb string) operation.Change {
	c := e.Subject()
	c.Action, c.Text = operation.Run, verb+" "+c.Object()
	return c
}

// setAll records the keys whose values differ.
func setAll[V any](c *operation.Change, prefix string, from, to map[string]V) {
	show := func(m map[string]V, key string) string {
		v, ok := m[key]
		if text, _ := any(v).(string); !ok || text != "" {
			return text
		}
		return string(encode(v))
	}
	keys := slices.AppendSeq(slices.Collect(maps.Keys(from)), maps.Keys(to))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		c.Set(prefix+key, show(from, key), show(to, key))
	}
}

// encode returns the JSON of a value that was decoded from JSON or from a field table.
func encode(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil { // a table can contain NaN
		return fmt.Append(nil, v)
	}
	return b
}
