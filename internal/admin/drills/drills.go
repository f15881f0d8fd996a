package drills

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/util/uptime"
)

// The faults.
const (
	Handover = "handover" // another node begins to lead
	Death    = "death"    // the operator stops the node that leads
)

// The states of a Drill.
const (
	Running = "running"
	Done    = "done"
	Failed  = "failed" // it says nothing of the promise: see Why
)

// The names of what belongs to drills.
const (
	prefix  = "drill/" // of streams and documents
	nowKey  = prefix + "now"
	doneKey = prefix + "done/"
)

// doneMax is how many drills are remembered: of each queue or topic the last.
const doneMax = 50

// Drill is one of them. Times are in ms since 1970.
type Drill struct {
	ID       string           `json:"id"`
	Protocol sharing.Protocol `json:"protocol"`
	VHost    string           `json:"vhost,omitempty"`
	Name     string           `json:"name"` // of the queue or topic whose promise is tried
	Fault    string           `json:"fault"`
	Promise  string           `json:"promise"` // 3 copies, a majority on disk
	State    string           `json:"state"`
	By       string           `json:"by,omitempty"` // the user
	Node     core.NodeID      `json:"node"`         // that carries it out
	Target   core.NodeID      `json:"target"`       // that led the test stream
	Since    int64            `json:"since"`
	Ended    int64            `json:"ended,omitempty"`
	Next     string           `json:"next,omitempty"`   // what the operator has to do
	Stream   string           `json:"stream,omitempty"` // the test stream, while it is there
	Counts
	Samples []int64 `json:"samples"` // the longest wait in ms of each of the last seconds
	Kept    bool    `json:"kept"`    // the promise
	Why     string  `json:"why,omitempty"`
}

// Counts are of the test stream's messages.
type Counts struct {
	Acknowledged int   `json:"acknowledged"`
	Unknown      int   `json:"unknown"` // neither acknowledged nor refused, or refused
	Lost         int   `json:"lost"`    // acknowledged, and not to be read
	Twice        int   `json:"twice"`
	GapMs        int64 `json:"gap_ms"` // the longest that a message waited until it was acknowledged
}

// Wanted is what a drill is asked for.
type Wanted struct {
	Protocol sharing.Protocol
	VHost    string
	Name     string
	Fault    string
	Promise  string
	By       string
	Like     *core.Stream // the queue, or a partition of the topic
}

// Drills carries them out on this node. Safe for any goroutine.
type Drills struct {
	core  front.Core
	pace  pace
	group sync.WaitGroup
	end   context.Context
	stop  context.CancelFunc

	mu   sync.Mutex
	now  *run             // here; nil: none
	held *Drill           // by the catalog: what runs anywhere
	done map[string]Drill // by their ids
}

// New follows what the catalog knows of drills.
func New(c front.Core) *Drills {
	d := &Drills{core: c, pace: usual, done: map[string]Drill{}}
	d.end, d.stop = context.WithCancel(context.Background())
	c.Cluster().Watch(prefix, d.told)
	return d
}

// Close gives up what runs here. The end of the node's run removes what belongs to it.
func (d *Drills) Close() {
	d.stop()
	d.group.Wait()
}

func (d *Drills) told(docs []core.Document) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, doc := range docs {
		var one Drill
		known := doc.Value != nil && json.Unmarshal(doc.Value, &one) == nil
		id, done := strings.CutPrefix(doc.Key, doneKey)
		switch {
		case done && known:
			d.done[id] = one
		case done:
			delete(d.done, id)
		case doc.Key == nowKey && known:
			d.held = &one
		case doc.Key == nowKey:
			d.held = nil
		}
	}
}

// Here gives the drill that this node carries out, as it is now; nil: none.
func (d *Drills) Here() *Drill {
	d.mu.Lock()
	r := d.now
	d.mu.Unlock()
	if r == nil {
		return nil
	}
	return r.snapshot()
}

// Elsewhere gives the drill that another node carries out, as it began; nil: none.
func (d *Drills) Elsewhere() *Drill {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.held == nil || d.held.Node == d.core.Self().Node {
		return nil
	}
	one := *d.held
	return &one
}

// Ended gives those that have ended, the last first.
func (d *Drills) Ended() []Drill {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := make([]Drill, 0, len(d.done))
	for _, one := range d.done {
		if d.now != nil && d.now.id == one.ID { // it is about to be over, and shown as that
			continue
		}
		if d.core.Streams().Lookup(one.Stream) == nil {
			one.Stream = ""
		}
		all = append(all, one)
	}
	slices.SortFunc(all, func(a, b Drill) int { return cmp.Compare(b.Ended, a.Ended) })
	return all
}

// Start begins a drill, and says why it cannot.
func (d *Drills) Start(ctx context.Context, w *Wanted) (*Drill, error) {
	at, err := d.seats(w)
	if err != nil {
		return nil, err
	}
	self := d.core.Self()
	now := front.Time(d.core.Cluster())
	one := Drill{ID: fmt.Sprint(now.UnixMilli()), Protocol: w.Protocol, VHost: w.VHost, Name: w.Name, Fault: w.Fault,
		Promise: w.Promise, State: Running, By: w.By, Node: self.Node, Target: at[0], Since: now.UnixMilli(), Samples: []int64{}}
	one.Stream = prefix + one.ID
	def := core.Definition{Name: one.Stream, Policy: w.Like.Policy, At: at,
		Owner: core.Owner{Node: self.Node, Incarnation: self.Incarnation}}
	if w.Like.Queue != nil {
		def.Queue = &core.QueueSettings{}
	}
	cs := []core.Change{{Key: nowKey, Value: encode(&one), Expect: core.NoRevision, Owner: def.Owner}, {Define: &def}}
	for _, old := range d.core.Streams().List(prefix) { // evidence of an earlier one
		cs = append(cs, core.Change{Stream: old.Name, IfID: old.ID})
	}
	if _, err := put(ctx, d.core, cs); err != nil {
		return nil, cmp.Or(d.Check(w), err)
	}
	r := &run{Drills: d, id: one.ID, drill: one, policy: w.Like.Policy, at: at, began: uptime.Now()}
	r.ctx, r.cancel = context.WithCancel(d.end)
	d.mu.Lock()
	d.now = r
	d.mu.Unlock()
	d.group.Go(r.carryOut) // ends by its limits, or with d.end; Close waits for it
	return r.snapshot(), nil
}

// Check returns why a drill cannot start now.
func (d *Drills) Check(w *Wanted) error {
	_, err := d.seats(w)
	if _, busy := d.core.Cluster().Get(nowKey); busy && err == nil {
		return &core.Error{Op: "start drill", Name: w.Name, Kind: core.Locked, Detail: "another drill is already running"}
	}
	return err
}

// seats says where the test stream's copies live, its leader first.
func (d *Drills) seats(w *Wanted) ([]core.NodeID, error) {
	refuse := func(why string) ([]core.NodeID, error) {
		return nil, &core.Error{Op: "start drill", Name: w.Name, Kind: core.Invalid, Detail: why}
	}
	alive := map[core.NodeID]bool{}
	for _, n := range d.core.Cluster().Nodes() {
		alive[n.Node] = n.Reachable() && !n.Leaving
	}
	var at, away []core.NodeID
	for i := range w.Like.Members {
		if n := w.Like.Members[i].Node; alive[n] {
			at = append(at, n)
		} else {
			away = append(away, n)
		}
	}
	first := func(fits func(core.NodeID) bool) {
		if i := slices.IndexFunc(at, fits); i > 0 {
			at[0], at[i] = at[i], at[0]
		}
	}
	first(func(n core.NodeID) bool { return n == w.Like.Leader })
	self := d.core.Self().Node
	switch {
	case w.Fault != Handover && w.Fault != Death:
		return refuse(fmt.Sprintf("unknown fault %q (use %s or %s)", w.Fault, Handover, Death))
	case len(at) == 0:
		return refuse("all replicas are offline")
	case w.Fault == Handover && len(at) < 2:
		return refuse("only one replica is online, so no other node can take over")
	case w.Fault == Death:
		if first(func(n core.NodeID) bool { return n != self }); at[0] == self {
			return refuse(fmt.Sprintf("the only online replica is on node %d, which cannot both run the drill and be stopped; "+
				"start the drill on another node", self))
		}
	}
	return append(at, away...), nil
}

// Stop ends the drill that this node carries out and forgets it; false: there is none with that id.
func (d *Drills) Stop(ctx context.Context, id string) bool {
	d.mu.Lock()
	r := d.now
	d.mu.Unlock()
	if r == nil || r.id != id {
		return false
	}
	r.forget()
	for ctx.Err() == nil && d.Here() != nil && d.Here().ID == id {
		time.Sleep(stepFor)
	}
	return true
}

// Forget removes what is left of a drill that has ended.
func (d *Drills) Forget(ctx context.Context, id string) error {
	d.mu.Lock()
	_, known := d.done[id]
	d.mu.Unlock()
	if !known {
		return &core.Error{Op: "delete drill", Name: id, Kind: core.NotExist}
	}
	cs := []core.Change{{Key: doneKey + id}}
	if s := d.core.Streams().Lookup(prefix + id); s != nil {
		cs = append(cs, core.Change{Stream: s.Name, IfID: s.ID})
	}
	_, err := put(ctx, d.core, cs)
	return err
}

func encode(d *Drill) []byte {
	b, err := json.Marshal(d)
	core.Assert(err == nil, "failed to encode drill: %v", err)
	return b
}

func put(ctx context.Context, c front.Core, cs []core.Change) (core.Revision, error) {
	return front.Await(ctx, func(done func(core.Revision, error)) { c.Cluster().Put(cs, done) })
}
