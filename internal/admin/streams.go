package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front"
	"trine/internal/front/httpjson"
	"trine/internal/front/interop/sharing"
)

// Node is one node of the cluster. Disk and Run are in hexadecimal.
type Node struct {
	Node      core.NodeID       `json:"node"`
	Disk      string            `json:"disk"`
	Run       string            `json:"run"`
	Alive     bool              `json:"alive"`           // and heard by the node that answers
	State     string            `json:"state"`           // see nodeState
	Since     core.Stamp        `json:"since,omitempty"` // in ms; 0: longer than the asked node knows
	DiskShort bool              `json:"disk_short,omitempty"`
	Self      bool              `json:"self"`              // it answers this request
	Voter     bool              `json:"voter"`             // votes in the catalog
	Witness   bool              `json:"witness,omitempty"` // it votes, and keeps no messages
	Leads     bool              `json:"leads"`             // leads the catalog
	Release   string            `json:"release,omitempty"` // of its program, if it says so
	Rack      string            `json:"rack,omitempty"`
	Addresses map[string]string `json:"addresses"`
	Streams   *int              `json:"streams_led,omitempty"`
	Copies    *int              `json:"copies,omitempty"`
	Health    *SelfReport       `json:"health,omitempty"` // omitted without a recent report
	Causes    []Cause           `json:"causes,omitempty"`
	NodeDetails
}

// Stream is one stream.
type Stream struct {
	Name      string        `json:"name"`
	ID        core.StreamID `json:"id"`
	Mode      string        `json:"mode"`
	Copies    int           `json:"copies"` // asked for
	MinInSync int           `json:"min_in_sync"`
	MinZones  int           `json:"min_zones,omitempty"`
	Flush     string        `json:"flush"` // each or lazy
	Queue     bool          `json:"queue"`
	Leader    core.NodeID   `json:"leader"` // 0: none
	Epoch     core.Epoch    `json:"epoch"`
	Kind      int           `json:"generation"`
	InSync    int           `json:"in_sync"`
	Changing  bool          `json:"changing,omitempty"`
	Members   []Member      `json:"members"`
	Witness   core.NodeID   `json:"witness,omitempty"` // votes with the copies, and has no messages
	Protocol  string        `json:"protocol,omitempty"`
	Object    string        `json:"kind,omitempty"` // queue, stream, topic or exchange
	VHost     string        `json:"vhost,omitempty"`
	Display   string        `json:"display_name"`
	Promise   Promise       `json:"promise"`
	Local     *Ends         `json:"local,omitempty"` // what this node's copy holds
	Lent      *QueueState   `json:"queue_state,omitempty"`

	leader  *core.Survey // nil if it did not answer
	verdict forecast.Promise
	distant string // why the asked node cannot use it although its leader has not failed
}

// Member is one copy of a stream.
type Member struct {
	Node      core.NodeID  `json:"node"`
	Disk      string       `json:"disk"`
	Alive     bool         `json:"alive"`
	InSync    bool         `json:"in_sync"`             // and alive
	BehindMs  int64        `json:"behind_ms,omitempty"` // since it last had everything, likewise
	Committed *core.Offset `json:"committed,omitempty"` // its end, if that was asked for and it said
	Damage    string       `json:"damage,omitempty"`    // what it lacks, likewise

	CatchingUp bool  `json:"catching_up,omitempty"` // see core.CopyState.Lagging
	StalledMs  int64 `json:"stalled_ms,omitempty"`  // see core.CopyState.Stuck
}

// Ends is from where to where a copy may be read.
type Ends struct {
	Start     core.Offset `json:"start"`
	Committed core.Offset `json:"committed"`
	Damage    string      `json:"damage,omitempty"` // what of it the disk lost
}

// QueueState is what a queue says of itself.
type QueueState struct {
	Ready     int64 `json:"ready"`
	Lent      int64 `json:"lent"`
	Bytes     int64 `json:"bytes"`
	Consumers int   `json:"consumers"`
}

// Change asks for another mode; zero fields stay as they are.
type Change struct {
	Mode      string `json:"mode"`
	Copies    int    `json:"copies"`
	MinInSync int    `json:"min_in_sync"`
	MinZones  int    `json:"min_zones,omitempty"` // 1 removes the minimum
	Flush     string `json:"flush"`
}

// Move asks for other nodes, the preferred leader first.
type Move struct {
	Nodes []core.NodeID `json:"nodes"`
}

func (a *Admin) nodes(c *side, r *http.Request) (any, error) {
	details := a.startDetails(r.Context())
	front.Agreed(r.Context(), c.Cluster()) // else what it knew last
	nodes := c.Cluster().Nodes()
	if ms, err := c.members(); err == nil && r.URL.Query().Get("all") != "" {
		nodes = ms.All()
	}
	all := describeNodes(nodes)
	c.count(all)
	detail(all, details())
	return all, nil
}

func describeNodes(ns []core.NodeInfo) []Node {
	all, causes := []Node{}, causesOf(ns, time.Now())
	for i := range ns {
		n := &ns[i]
		all = append(all, Node{Node: n.Node, Disk: hex(n.Disk), Run: hex(n.Incarnation), Alive: n.Reachable(),
			State: nodeState(n), Since: n.Since, DiskShort: n.Cramped, Release: n.Release,
			Self: n.Self, Voter: n.Voter, Witness: n.Witness, Leads: n.Leads, Rack: n.Rack, Addresses: n.Addresses,
			Health: selfReport(&n.Health), Causes: causesAt(causes, n.Node)})
	}
	return all
}

// nodeState says how a node is: alive, leaving, draining, removed, silent (the asked node does not
// hear it, and no majority holds it dead), dead, or alone (the asked node hears no majority).
func nodeState(n *core.NodeInfo) string {
	switch {
	case n.Removed:
		return "removed"
	case !n.Alive:
		return "dead"
	case n.Silent:
		return "silent"
	case n.Self && n.Doubted:
		return "alone"
	case n.Leaving:
		return "leaving"
	case n.Draining:
		return "draining"
	}
	return "alive"
}

// StateLabel returns the word that messages and tables use for a value of Node.State.
func StateLabel(state string) string {
	return cmp.Or(stateLabels[state], state)
}

var stateLabels = map[string]string{"dead": "down", "silent": "unreachable", "alone": "no quorum", "leaving": "stopping"}

// count fills in of how many streams each node is the leader, and has a copy.
func (s *side) count(all []Node) {
	led, copies := map[core.NodeID]int{}, map[core.NodeID]int{}
	for _, st := range s.Streams().List("") {
		led[st.Leader]++
		for _, m := range st.Members {
			copies[m.Node]++
		}
	}
	for i := range all {
		l, c := led[all[i].Node], copies[all[i].Node]
		all[i].Streams, all[i].Copies = &l, &c
	}
}

func hex[T ~uint64](v T) string { return fmt.Sprintf("%016x", uint64(v)) }

func (a *Admin) streams(c *side, r *http.Request) (any, error) {
	q := r.URL.Query()
	if !q.Has("brief") {
		front.Agreed(r.Context(), c.Cluster()) // else what it knew last
	}
	found := c.Streams().List(q.Get("prefix"))
	if name := q.Get("name"); name != "" {
		s, err := lookup(r.Context(), c, name)
		if err != nil {
			return nil, err
		}
		found = []*core.Stream{s}
	}
	if q.Has("brief") {
		return c.reports(r.Context(), found, !q.Has("progress"))
	}
	all, err := c.withOffsets(r.Context(), q, found)
	if err != nil {
		return nil, err
	}
	if q.Get("name") != "" && all[0].Queue && all[0].verdict.Now != forecast.Stopped && all[0].distant == "" {
		i, err := front.Await(r.Context(), func(done func(core.QueueInfo, error)) {
			c.Queue().Inspect(all[0].ID, done)
		})
		if err == nil {
			all[0].Lent = &QueueState{i.Ready, i.Lent, i.Bytes, len(i.Consumers)}
		}
	}
	return all, nil
}

// withOffsets describes streams with the offsets that the parameter ends selects: of no replicas, of all,
// or of this node's.
func (s *side) withOffsets(ctx context.Context, q url.Values, found []*core.Stream) ([]Stream, error) {
	if q.Get("ends") == "all" {
		said := s.gather(ctx, url.Values{"prefix": q["prefix"], "name": q["name"]}, found)
		return s.describe(found, s.heard(said), said), nil
	}
	var said *told
	if q.Get("name") != "" {
		said = s.gather(ctx, url.Values{"name": q["name"], "progress": {"1"}}, found)
	} else {
		said = s.leaders(ctx)
	}
	all := s.describe(found, s.heard(said), said)
	if q.Get("ends") == "" {
		return all, nil
	}
	reports, err := s.reports(ctx, found, true)
	own := &told{by: map[core.StreamID][]from{}}
	own.add(s.Self().Node, reports)
	for i := range all {
		all[i].take(own, s.Self().Node)
	}
	return all, err
}

// describeOne describes a stream that a request has just changed.
func (s *side) describeOne(ctx context.Context, st *core.Stream) Stream {
	found := []*core.Stream{st}
	said := s.gather(ctx, url.Values{"name": {st.Name}, "progress": {"1"}}, found)
	return s.describe(found, s.heard(said), said)[0]
}

// heard gives the nodes as they are now. One that was just asked in vain, and says nothing else either,
// is silent: it takes a little longer until it counts as that by itself.
func (s *side) heard(said *told) []core.NodeInfo {
	nodes := s.Cluster().Nodes()
	for i := range nodes {
		if n := &nodes[i]; said != nil && !n.Self && n.Doubted && slices.Contains(said.mute, n.Node) {
			n.Silent = true
		}
	}
	return nodes
}

// describe tells of streams what the catalog and their copies say.
func (s *side) describe(found []*core.Stream, nodes []core.NodeInfo, said *told) []Stream {
	o, all := forecast.NewSurveyedOutlook(nodes, said.leader), make([]Stream, len(found))
	for i, st := range found {
		all[i] = describe(st, o, said.leader(st))
		if said != nil {
			all[i].take(said, s.Self().Node)
		}
	}
	markDistant(all, found, nodes, said)
	return all
}

// lookup says that there is no such stream only once this node knows all that was
// agreed before.
func lookup(ctx context.Context, c front.Core, name string) (*core.Stream, error) {
	if s := c.Streams().Lookup(name); s != nil {
		return s, nil
	}
	if err := synced(ctx, c.Cluster()); err != nil {
		return nil, err
	}
	if s := c.Streams().Lookup(name); s != nil {
		return s, nil
	}
	return nil, &core.Error{Op: "find queue or partition", Name: name, Kind: core.NotExist}
}

// synced waits until this node knows all that was agreed. It fails at once on a node without a majority.
func synced(ctx context.Context, c front.Cluster) error {
	_, err := front.WithMajority(ctx, c, func(ctx context.Context) (struct{}, error) { return struct{}{}, awaitDone(ctx, c.Sync) })
	return err
}

// describe tells of a stream what the catalog and who lives say of it: what counts is alive.
func describe(s *core.Stream, o *forecast.Outlook, leader *core.Survey) Stream {
	d := Stream{Name: s.Name, ID: s.ID, Mode: sharing.ModeOf(s), Copies: s.Policy.Copies,
		MinInSync: s.Policy.MinInSync, MinZones: s.Policy.MinZones, Flush: flushName(s.Policy.Flush), Queue: s.Queue != nil,
		Epoch: s.Epoch, Kind: int(s.Gen), Changing: s.Changing}
	for _, m := range s.Members {
		alive := o.Alive(m.Disk)
		if alive && m.InSync {
			d.InSync++
		}
		if alive && m.Node == s.Leader {
			d.Leader = s.Leader
		}
		d.Members = append(d.Members, Member{Node: m.Node, Disk: hex(m.Disk), Alive: alive, InSync: alive && m.InSync})
	}
	d.Witness = s.Witness.Node
	is := sharing.ObjectOf(s)
	d.Protocol, d.Object, d.VHost, d.Display = string(is.Protocol), is.Kind, is.VHost, is.Name
	if is.Part != "" {
		d.Display += "/" + is.Part
	}
	d.leader, d.verdict = leader, o.Promise(s, leader)
	d.Promise = promise(d.verdict)
	d.takeProgress(s)
	return d
}

func flushName(f core.Flush) string {
	if f == core.FlushEach {
		return "each"
	}
	return "lazy"
}

func (a *Admin) alter(c *side, r *http.Request) (any, error) {
	var ch Change
	if err := decode(r, &ch); err != nil {
		return nil, err
	}
	s, err := lookup(r.Context(), c, r.URL.Query().Get("name"))
	if err != nil {
		return nil, err
	}
	p, err := ch.apply(s.Policy)
	if err != nil {
		return nil, err
	}
	s, err = front.Await(r.Context(), func(done func(*core.Stream, error)) {
		c.Streams().Alter(s.Name, core.Alteration{Policy: &p}, done)
	})
	if err != nil {
		return nil, err
	}
	return c.describeOne(r.Context(), s), nil
}

func decode(r *http.Request, v any) error { return httpjson.Decode(r.Body, v) }

// apply gives the policy p with the change made to it.
func (ch Change) apply(p core.Policy) (core.Policy, error) {
	copies, minimum, flush := p.Copies, p.MinInSync, p.Flush
	if ch.Copies != 0 {
		copies = ch.Copies
	}
	switch ch.Flush {
	case "":
	case "each":
		flush = core.FlushEach
	case "lazy":
		flush = core.FlushLazy
	default:
		return p, &core.Error{Op: "change replication settings", Kind: core.Invalid,
			Detail: fmt.Sprintf("unknown flush policy %q (use each or lazy)", ch.Flush)}
	}
	mode := ch.Mode
	if mode == "" {
		mode = p.Mode()
	}
	if ch.MinInSync != 0 {
		minimum = ch.MinInSync
	} else if ch.Mode == "insync" {
		minimum = max(1, copies/2+1)
	}
	var next core.Policy
	switch mode {
	case "single":
		next = core.Single(flush)
	case "mirror":
		next = core.Mirror(copies, flush)
	case "majority":
		next = core.Majority(copies)
	case "insync":
		next = core.InSync(copies, minimum, flush)
	case "primary":
		next = core.Primary(copies, flush)
	case "pair":
		next = core.Pair(copies, max(1, minimum), flush)
	default:
		return p, &core.Error{Op: "change replication settings", Kind: core.Invalid, Detail: fmt.Sprintf(
			"unknown mode %q (use single, mirror, majority, insync, primary or pair)", mode)}
	}
	if ch.MinZones < 0 {
		return p, core.Fail("change replication settings", core.Invalid, "min_zones must be positive, not %d", ch.MinZones)
	}
	next = next.WithMinZones(cmp.Or(ch.MinZones, p.MinZones))
	return next, next.Check()
}

func (a *Admin) move(c *side, r *http.Request) (any, error) {
	var m Move
	if err := decode(r, &m); err != nil {
		return nil, err
	}
	s, err := lookup(r.Context(), c, r.URL.Query().Get("name"))
	if err != nil {
		return nil, err
	}
	if len(m.Nodes) == 0 {
		return nil, &core.Error{Op: "move replicas of", Name: s.Name, Kind: core.Invalid,
			Detail: "at least one target node is required"}
	}
	_, err = front.Await(r.Context(), func(done func(struct{}, error)) {
		c.Cluster().Move(s.Name, m.Nodes, func(err error) { done(struct{}{}, err) })
	})
	if err != nil {
		return nil, err
	}
	s, err = lookup(r.Context(), c, s.Name)
	if err != nil {
		return nil, err
	}
	return c.describeOne(r.Context(), s), nil
}
