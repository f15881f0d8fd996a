package health

import (
	"context"
	"net/url"
	"slices"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/monitor"
	"trine/internal/util/background"
)

// Stream describes a stream and its replicas.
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
	Tier      *monitor.Tier `json:"tier,omitempty"`

	leader  *core.Survey // nil if it did not answer
	verdict forecast.Promise
	distant string // why the asked node cannot use it although its leader has not failed
}

// Member is one replica of a stream.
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
	Partial    bool  `json:"partial,omitempty"`     // see core.Stream.Partial

	rebuild *Rebuild
	last    *LogEnd
}

// Ends is the range of offsets that can be read from a replica.
type Ends struct {
	Start     core.Offset `json:"start"`
	Committed core.Offset `json:"committed"`
	Damage    string      `json:"damage,omitempty"` // what of it the disk lost

	Rebuild *Rebuild `json:"rebuild,omitempty"`
	Last    *LogEnd  `json:"last,omitempty"` // without a leader
}

// QueueState counts a queue's messages and consumers.
type QueueState struct {
	Ready     int64 `json:"ready"`
	Lent      int64 `json:"lent"`
	Bytes     int64 `json:"bytes"`
	Consumers int   `json:"consumers"`
}

// DescribeStreams describes the streams that the parameters prefix and name of q have selected. The parameter ends
// adds offsets. A queue that was selected by name also reports its backlog, if it is available.
func (c *Checker) DescribeStreams(ctx context.Context, q url.Values, found []*core.Stream) ([]Stream, error) {
	tiers := c.startTierFacts(ctx)
	all, err := c.withOffsets(ctx, q, found)
	if err != nil {
		return nil, err
	}
	tiers().describeTiers(all)
	if q.Get("name") != "" && all[0].Queue && all[0].verdict.Now != forecast.Stopped && all[0].distant == "" {
		i, err := front.Await(ctx, func(done func(core.QueueInfo, error)) {
			c.core.Queue().Inspect(all[0].ID, done)
		})
		if err == nil {
			all[0].Lent = &QueueState{i.Ready, i.Lent, i.Bytes, len(i.Consumers)}
		}
	}
	return all, nil
}

// withOffsets describes streams with the offsets that the parameter ends selects: of no replicas, of all,
// or of this node's.
func (c *Checker) withOffsets(ctx context.Context, q url.Values, found []*core.Stream) ([]Stream, error) {
	if q.Get("ends") == "all" {
		said := c.gather(ctx, url.Values{"prefix": q["prefix"], "name": q["name"]}, found)
		return c.describe(found, c.heard(said), said), nil
	}
	var said *told
	if q.Get("name") != "" {
		said = c.gather(ctx, url.Values{"name": q["name"], "progress": {"1"}}, found)
	} else {
		said = c.leaders(ctx)
	}
	all := c.describe(found, c.heard(said), said)
	if q.Get("ends") == "" {
		return all, nil
	}
	reports, err := c.LocalReplicas(ctx, found, true)
	own := &told{by: map[core.StreamID][]from{}}
	own.add(c.core.Self().Node, reports)
	for i := range all {
		all[i].take(own, c.core.Self().Node)
	}
	return all, err
}

// DescribeStream describes a stream that a request has just changed, without using cached reports.
func (c *Checker) DescribeStream(ctx context.Context, st *core.Stream) Stream {
	found := []*core.Stream{st}
	said := c.gather(ctx, url.Values{"name": {st.Name}, "progress": {"1"}}, found)
	return c.describe(found, c.heard(said), said)[0]
}

// heard returns the current state of the nodes.
func (c *Checker) heard(said *told) []core.NodeInfo {
	return markSilent(c.core.Cluster().Nodes(), said)
}

// markSilent marks the suspected nodes that have just failed to answer as silent, because the failure detector takes a
// little longer to do so.
func markSilent(nodes []core.NodeInfo, said *told) []core.NodeInfo {
	for i := range nodes {
		if n := &nodes[i]; said != nil && !n.Self && n.Doubted && slices.Contains(said.mute, n.Node) {
			n.Silent = true
		}
	}
	return nodes
}

// describe combines the metadata of streams with the reports on their replicas.
func (c *Checker) describe(found []*core.Stream, nodes []core.NodeInfo, said *told) []Stream {
	return describeAll(c.core.Self().Node, found, nodes, said)
}

func describeAll(self core.NodeID, found []*core.Stream, nodes []core.NodeInfo, said *told) []Stream {
	a, all := newAssessor(self, nodes, said), make([]Stream, len(found))
	for i, st := range background.All(found) {
		a.assess(&all[i], st)
		all[i].addSettings(st)
	}
	return all
}

// assessor determines the state of streams from their metadata and the reports on their replicas.
type assessor struct {
	self       core.NodeID
	said       *told // may be nil
	outlookFor func(*core.Stream) *forecast.PromiseCache
	distant    *monitor.Distant
	diskNames  map[core.DiskID]string
}

func newAssessor(self core.NodeID, nodes []core.NodeInfo, said *told) *assessor {
	return &assessor{self, said, outlooks(nodes, said), monitor.NewDistant(nodes, said.unanswered()), map[core.DiskID]string{}}
}

// outlooks returns a function that selects the outlook for a stream. Low disk space does not affect the state of
// consumers, which may use the disks' reserve.
func outlooks(nodes []core.NodeInfo, said *told) func(*core.Stream) *forecast.PromiseCache {
	usual := forecast.NewPromiseCache(said.outlook(nodes))
	if !slices.ContainsFunc(nodes, func(n core.NodeInfo) bool { return n.Cramped }) {
		return func(*core.Stream) *forecast.PromiseCache { return usual }
	}
	nodes = slices.Clone(nodes)
	for i := range nodes {
		nodes[i].Cramped = false
	}
	withReserve := forecast.NewPromiseCache(said.outlook(nodes))
	return func(st *core.Stream) *forecast.PromiseCache {
		if interop.IsConsumerState(st.Name) {
			return withReserve
		}
		return usual
	}
}

// assess overwrites d with the state of a stream, and reuses the memory of d.Members. Only replicas on running nodes count.
func (a *assessor) assess(d *Stream, s *core.Stream) {
	o := a.outlookFor(s)
	*d = Stream{ID: s.ID, Changing: s.Changing, Members: slices.Grow(d.Members[:0], len(s.Members)), leader: a.said.leader(s)}
	for _, m := range s.Members {
		alive, disk := o.Alive(m.Disk), a.diskNames[m.Disk]
		if alive && m.InSync {
			d.InSync++
		}
		if alive && m.Node == s.Leader {
			d.Leader = s.Leader
		}
		if disk == "" {
			disk = hex(m.Disk)
			a.diskNames[m.Disk] = disk
		}
		d.Members = append(d.Members, Member{Node: m.Node, Disk: disk, Alive: alive, InSync: alive && m.InSync,
			Partial: s.IsPartial(m.Disk)})
	}
	d.verdict = o.Promise(s, d.leader)
	d.Promise = promise(d.verdict)
	d.takeProgress(s)
	if a.said != nil {
		d.take(a.said, a.self)
	}
	a.markDistant(d, s)
}

// addSettings sets the fields that only a list of streams shows.
func (s *Stream) addSettings(st *core.Stream) {
	s.Name, s.Mode, s.Queue, s.Flush = st.Name, sharing.ModeOf(st), st.Queue != nil, flushName(st.Policy.Flush)
	s.Copies, s.MinInSync, s.MinZones = st.Policy.Copies, st.Policy.MinInSync, st.Policy.MinZones
	s.Epoch, s.Kind, s.Witness = st.Epoch, int(st.Gen), st.Witness.Node
	is := sharing.ObjectOf(st)
	s.Protocol, s.Object, s.VHost, s.Display = string(is.Protocol), is.Kind, is.VHost, is.Name
	if is.Part != "" {
		s.Display += "/" + is.Part
	}
}

func flushName(f core.Flush) string {
	if f == core.FlushEach {
		return "each"
	}
	return "lazy"
}
