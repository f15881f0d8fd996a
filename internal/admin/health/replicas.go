package health

import (
	"context"
	"net/url"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/monitor"
	"trine/internal/util/background"
)

// farAway is above every offset: a Read from there is answered with where the copy
// begins and ends, and reads nothing.
const farAway = core.Offset(1) << 60

// ends asks what this node's copies hold, and what its disk lost of them, where the core can say it.
func (c *Checker) ends(ctx context.Context, found []*core.Stream) (map[core.StreamID]*Ends, error) {
	var parts []core.ReadPart
	self := c.core.Self().Node
	for _, st := range background.All(found) {
		if slices.ContainsFunc(st.Members, func(m core.Member) bool { return m.Node == self }) {
			parts = append(parts, core.ReadPart{Stream: st.ID, From: farAway})
		}
	}
	all := make(map[core.StreamID]*Ends, len(parts))
	for batch := range slices.Chunk(parts, streamsPerBatch) {
		answers, err := front.Await(ctx, func(done func([]core.ReadAnswer, error)) {
			c.core.Log().Read(core.Read{Copy: true, Here: true, Parts: batch}, func(as []core.ReadAnswer) { done(as, nil) })
		})
		if err != nil {
			return nil, err
		}
		for i, a := range answers {
			if id := batch[i].Stream; core.KindOf(a.Err) == core.OutOfRange {
				all[id] = &Ends{Start: a.Start, Committed: a.Committed, Damage: c.core.Damage(id)}
			}
		}
	}
	return all, nil
}

// behindFrom is how long a replica must have lacked entries to be called behind.
const behindFrom = time.Duration(core.LagLimit/core.Millisecond) * time.Millisecond

// ReplicaReport is what a node tells another of one stream: what its own copy holds and, where it leads,
// which others lack something.
type ReplicaReport struct {
	ID     core.StreamID `json:"id"`
	Local  *Ends         `json:"local,omitempty"`
	Behind []behind      `json:"behind,omitempty"`

	Progress  *progress `json:"progress,omitempty"`
	NotLeader bool      `json:"not_leader,omitempty"` // it knows of no leader, or does not lead although the metadata says so

	// Led lists the replicated streams that the node leads. Only the report on core.CatalogStream has it.
	Led []core.StreamID `json:"led,omitempty"`
	// Tier is set in the same report, if the node has a bucket.
	Tier *NodeTier `json:"tier,omitempty"`
	// Outages is set in the same report.
	Outages []monitor.Outage `json:"outages,omitempty"`
	// SetAside is set in the same report. It counts the messages that the queues led by the node have set aside.
	SetAside map[core.StreamID]int64 `json:"set_aside,omitempty"`
}

type behind struct {
	Disk    string `json:"disk"`
	Ms      int64  `json:"ms"`                // since it last had everything
	Entries int64  `json:"entries,omitempty"` // that it lacks; 0: not known
}

// behinds returns the replicas that lack entries according to their leader's survey, and for how long.
func behinds(about *core.Survey) (all []behind) {
	for _, copied := range about.Copies {
		if copied.Lag > 0 {
			all = append(all, behind{hex(copied.Disk), int64(copied.Lag / core.Millisecond), lacking(about.Held, copied)})
		}
	}
	return all
}

// lacking returns how many entries a replica lacks, or 0 if that is not known: a leader learns a replica's
// position only from its answers, so it has none for a replica that has been down since the election.
func lacking(committed core.Index, replica core.CopyState) int64 {
	if replica.Last == 0 {
		return 0
	}
	return max(0, int64(committed)-int64(replica.Last))
}

// LocalReplicas returns what this node knows of the replicas of streams. Without offsets, it includes the offsets
// of damaged replicas only, so that the answer of a healthy node is nearly empty.
func (c *Checker) LocalReplicas(ctx context.Context, found []*core.Stream, offsets bool) ([]ReplicaReport, error) {
	wanted := found
	if !offsets {
		wanted = c.damaged(found)
	}
	local, err := c.ends(ctx, wanted)
	if err != nil {
		return nil, err
	}
	led, err := c.surveyLed(ctx, found)
	if err != nil {
		return nil, err
	}
	if offsets {
		if err := c.addLogEnds(ctx, found, local); err != nil {
			return nil, err
		}
		if err := c.addRebuilds(ctx, local); err != nil {
			return nil, err
		}
	}
	rs := replicaReports(c.core.Cluster().Nodes(), found, led, local)
	rs[0].Tier, rs[0].Outages = c.localTier(), c.localOutages()
	rs[0].SetAside = c.survey.SetAside()
	return rs, nil
}

// damaged returns the streams whose replicas on this node are damaged.
func (c *Checker) damaged(found []*core.Stream) []*core.Stream {
	intact := func(st *core.Stream) bool { return c.core.Damage(st.ID) == "" }
	if c.scanner != nil && len(found) > streamsPerBatch {
		ids := c.scanner.DamagedStreams()
		if len(ids) == 0 {
			return nil
		}
		intact = func(st *core.Stream) bool { return !containsSorted(ids, st.ID) }
	}
	return slices.DeleteFunc(slices.Clone(found), intact)
}

// replicaReports returns a node's reports, given the result of surveyLed and the offsets of its replicas. The first
// is that on the cluster metadata.
func replicaReports(nodes []core.NodeInfo, found []*core.Stream, led map[core.StreamID]*core.Survey,
	local map[core.StreamID]*Ends) []ReplicaReport {
	rs := []ReplicaReport{metadataReport(led, nodes)}
	for _, st := range background.All(found) {
		r := ReplicaReport{ID: st.ID, Local: local[st.ID], NotLeader: st.Leader == 0 && len(st.Members) > 1}
		if about := led[st.ID]; about != nil {
			r.Behind, r.Progress, r.NotLeader = behinds(about), progressOf(st, about), !about.Leads
		}
		if r.Local != nil || r.Progress != nil || r.NotLeader {
			rs = append(rs, r)
		}
	}
	return rs
}

// told is what nodes said of streams' copies, and which of them did not answer.
type told struct {
	by       map[core.StreamID][]from
	answered []core.NodeID
	mute     []core.NodeID // they seemed to run

	listers []core.NodeID     // nodes that listed the streams that they lead
	led     [][]core.StreamID // by each of them, in ascending order

	buckets map[core.NodeID]*NodeTier
}

// unanswered returns the nodes that seemed to run and did not answer. The receiver may be nil.
func (t *told) unanswered() []core.NodeID {
	if t == nil {
		return nil
	}
	return t.mute
}

type from struct {
	node core.NodeID
	ReplicaReport
}

func (t *told) add(n core.NodeID, rs []ReplicaReport) {
	for _, r := range rs {
		t.by[r.ID] = append(t.by[r.ID], from{n, r})
		if r.ID == core.CatalogStream {
			t.addLed(n, r.Led)
		}
		if r.Tier != nil {
			if t.buckets == nil {
				t.buckets = map[core.NodeID]*NodeTier{}
			}
			t.buckets[n] = r.Tier
		}
	}
}

// StatusWait returns how long a status request waits for other nodes. It leaves time to answer within two
// seconds, and grows with the number of streams, whose reports take time to produce.
func StatusWait(streams int) time.Duration {
	return 1200*time.Millisecond + reportTime(streams)
}

// reportTime returns the time that a busy node may need to report on its streams.
func reportTime(streams int) time.Duration { return time.Duration(streams) * 20 * time.Microsecond }

// gather asks all nodes, this one included, about their replicas of the streams found, which the parameters
// prefix and name select. With the parameter progress it omits their offsets. A node that does not answer
// within StatusWait is listed as mute.
func (c *Checker) gather(ctx context.Context, asked url.Values, found []*core.Stream) *told {
	return c.gatherWithin(ctx, StatusWait(len(found)), asked, found)
}

// gatherWithin is gather with another time limit.
func (c *Checker) gatherWithin(ctx context.Context, wait time.Duration, asked url.Values, found []*core.Stream) *told {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	q := url.Values{"prefix": asked["prefix"], "name": asked["name"], "progress": asked["progress"], "ends": {"1"}, "brief": {"1"}}
	all := &told{by: map[core.StreamID][]from{}}
	for _, p := range monitor.FanOut(ctx, c.core.Cluster(), func(n *core.NodeInfo) bool { return n.Self || n.Reachable() },
		func(n core.NodeInfo) ([]ReplicaReport, error) {
			if n.Self {
				return c.LocalReplicas(ctx, found, !asked.Has("progress"))
			}
			return monitor.Decode[[]ReplicaReport](c.nodes.Poll(ctx, n, "/api/trine/v1/streams?"+q.Encode()))
		}) {
		if all.add(p.Node, p.V); p.Err != nil {
			all.mute = append(all.mute, p.Node)
		}
		if p.Err == nil {
			all.answered = append(all.answered, p.Node)
		}
	}
	slices.Sort(all.mute)
	return all
}

// take notes what nodes said of a stream: of their own copies, and of those that they lead.
func (s *Stream) take(all *told, self core.NodeID) {
	for _, r := range all.by[s.ID] {
		if r.node == self {
			s.Local = r.Local
		}
		for i := range s.Members {
			m := &s.Members[i]
			if m.Node == r.node && r.Local != nil {
				m.Committed, m.Damage, m.rebuild = &r.Local.Committed, r.Local.Damage, r.Local.Rebuild
				m.last = r.Local.Last
			}
			if k := slices.IndexFunc(r.Behind, func(b behind) bool { return b.Disk == m.Disk }); k >= 0 {
				m.BehindMs = r.Behind[k].Ms
			}
		}
	}
}

// late reports whether a copy that lives still has to catch up.
func (m *Member) late() bool {
	return m.Alive && (!m.InSync || m.Partial || m.CatchingUp || m.BehindMs >= behindFrom.Milliseconds())
}
