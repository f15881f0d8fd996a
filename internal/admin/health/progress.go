package health

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front"
	"trine/internal/util/background"
)

// progress is what a leader reports on its replicas. To keep answers small, it is sent only if it adds
// something to the metadata: a replica lacks entries, or the voters differ.
type progress struct {
	Committed core.Index        `json:"committed"`
	Lone      bool              `json:"lone,omitempty"`
	Stalled   core.Time         `json:"stalled,omitempty"`
	Replicas  []replicaProgress `json:"replicas"`
}

type replicaProgress struct {
	Disk   core.DiskID `json:"disk"`
	Last   core.Index  `json:"last"`
	InSync bool        `json:"in_sync"`
	Lag    core.Time   `json:"lag,omitempty"`

	CatchingUp bool      `json:"catching_up,omitempty"`
	Restoring  bool      `json:"restoring,omitempty"`
	Stalled    core.Time `json:"stalled,omitempty"`
}

// progressOf returns the report on a stream that this node leads, or nil if the metadata says it all.
func progressOf(st *core.Stream, about *core.Survey) *progress {
	regular, voters := !about.Lone && about.Stalled < core.StallLimit, st.InSyncCount()
	if st.Witness.InSync {
		voters++
	}
	for _, c := range about.Copies {
		m, known := roleIn(st, c.Disk)
		regular = regular && known && m.InSync == c.InSync && c.Lag == 0 && !c.CatchingUp && c.Last >= about.Held
		if c.InSync {
			voters--
		}
	}
	if len(about.Copies) == 0 || regular && voters == 0 {
		return nil
	}
	p := &progress{Committed: about.Held, Lone: about.Lone, Stalled: about.Stalled}
	for _, c := range about.Copies {
		p.Replicas = append(p.Replicas, replicaProgress(c))
	}
	return p
}

func (p *progress) survey() *core.Survey {
	s := &core.Survey{Leads: true, Held: p.Committed, Lone: p.Lone, Stalled: p.Stalled}
	for _, r := range p.Replicas {
		s.Copies = append(s.Copies, core.CopyState(r))
	}
	return s
}

// metadataReport returns a node's report on the cluster metadata, given the result of surveyLed.
func metadataReport(led map[core.StreamID]*core.Survey, nodes []core.NodeInfo) ReplicaReport {
	r := ReplicaReport{ID: core.CatalogStream}
	for id, about := range led {
		if about.Leads {
			r.Led = append(r.Led, id)
		}
	}
	if about := led[core.CatalogStream]; about != nil {
		r.Progress = progressOf(forecast.MetadataStream(nodes), about)
	}
	return r
}

// addLed records the streams that a node leads.
func (t *told) addLed(n core.NodeID, ids []core.StreamID) {
	slices.Sort(ids)
	t.listers, t.led = append(t.listers, n), append(t.led, ids)
}

// missed reports whether no node led a stream when it was asked, because the leadership was moving. The absence of
// a report then says nothing about the replicas. A stream in its first epoch may simply be newer than the reports.
func (t *told) missed(st *core.Stream) bool {
	return len(st.Members) > 1 && (st.Epoch > 1 || st.ID == core.CatalogStream) && slices.Contains(t.listers, st.Leader) &&
		!slices.ContainsFunc(t.led, func(ids []core.StreamID) bool { return containsSorted(ids, st.ID) })
}

func containsSorted(ids []core.StreamID, id core.StreamID) bool {
	_, found := slices.BinarySearch(ids, id)
	return found
}

// settling reports whether a survey was taken during an election, or before a new leader's followers had answered.
func settling(about *core.Survey) bool {
	return !about.Leads || slices.ContainsFunc(about.Copies, func(c core.CopyState) bool {
		return c.InSync && c.CatchingUp && c.Last == 0 && c.Lag < core.LagLimit
	})
}

// wakeWait is how long a new leader, or a quiesced Raft leader that wakes, may take to hear from its followers.
const wakeWait = 150 * time.Millisecond

// surveyLed surveys the replicated streams that this node leads according to the metadata, and the metadata
// itself if this node leads it.
// The surveys must not be modified.
func (c *Checker) surveyLed(ctx context.Context, found []*core.Stream) (map[core.StreamID]*core.Survey, error) {
	led := ledBy(c.core.Self().Node, c.core.Cluster().Nodes(), found)
	all, rest := make(map[core.StreamID]*core.Survey, len(led)), led
	if c.scanner != nil && len(led) > streamsPerBatch {
		if err := c.scanInto(ctx, all); err != nil {
			return nil, err
		}
		rest = slices.DeleteFunc(slices.Clone(led), func(id core.StreamID) bool { return all[id] != nil })
	}
	if err := surveyInto(ctx, c.core, rest, all); err != nil {
		return nil, err
	}
	if led = slices.DeleteFunc(led, func(id core.StreamID) bool { return !settling(all[id]) }); len(led) == 0 {
		return all, nil
	}
	time.Sleep(wakeWait)
	return all, surveyInto(ctx, c.core, led, all)
}

// scanInto surveys all replicated streams that this node leads. After an error, the caller must not use the map.
func (c *Checker) scanInto(ctx context.Context, all map[core.StreamID]*core.Survey) error {
	return front.AwaitDone(ctx, func(done func(error)) {
		c.scanner.SurveyLed(func(st *core.Stream, about *core.Survey) {
			switch {
			case len(st.Members) < 2:
			case progressOf(st, about) == nil:
				all[st.ID] = regularSurvey
			default:
				all[st.ID] = new(*about)
			}
		}, done)
	})
}

// ledBy returns the streams that surveyLed surveys on a node.
func ledBy(node core.NodeID, nodes []core.NodeInfo, found []*core.Stream) (led []core.StreamID) {
	if forecast.MetadataStream(nodes).Leader == node {
		led = append(led, core.CatalogStream)
	}
	for _, s := range background.All(found) {
		if s.Leader == node && len(s.Members) > 1 {
			led = append(led, s.ID)
		}
	}
	return led
}

// streamsPerBatch limits the streams that are queried at once, because the event loop handles them in one step.
const streamsPerBatch = 100

func surveyInto(ctx context.Context, c front.Core, ids []core.StreamID, all map[core.StreamID]*core.Survey) error {
	for batch := range slices.Chunk(ids, streamsPerBatch) {
		surveys, done := make([]core.Survey, len(batch)), make(chan struct{})
		var pending atomic.Int32
		pending.Store(int32(len(batch)))
		for i, id := range batch {
			c.Log().Survey(core.SurveyAsk{Stream: id, Here: true}, func(about core.Survey, _ error) {
				surveys[i] = about // after an error, Leads is false
				if pending.Add(-1) == 0 {
					close(done)
				}
			})
		}
		select {
		case <-done:
		case <-ctx.Done():
			return ctx.Err()
		}
		for i, id := range batch {
			all[id] = &surveys[i]
		}
	}
	return nil
}

// outlook combines the state of the nodes with their reports. The receiver may be nil.
func (t *told) outlook(nodes []core.NodeInfo) *forecast.Outlook {
	var stalled []core.NodeID
	if t != nil {
		for n, b := range t.buckets {
			if b != nil && (b.UploadDelayMs > 0 && b.Error != "" || b.UploadDelayMs >= time.Minute.Milliseconds()) {
				stalled = append(stalled, n)
			}
		}
	}
	return forecast.NewSurveyedOutlook(nodes, t.leader).WithStalledUploads(stalled)
}

// regularSurvey stands for every leader that has nothing to add to the metadata.
var regularSurvey = &core.Survey{Leads: true}

// leader returns the survey of a stream's leader for core.Outlook, or nil if the leader did not answer.
// The receiver may be nil. The result must not be modified.
func (t *told) leader(st *core.Stream) *core.Survey {
	if t == nil || !slices.Contains(t.answered, st.Leader) {
		return nil
	}
	reports := t.by[st.ID]
	if len(reports) == 0 && !t.missed(st) {
		return regularSurvey
	}
	about := &core.Survey{Leads: true}
	var damaged []core.DiskID
	for _, r := range reports {
		switch {
		case r.Progress != nil && (r.node == st.Leader || about.Leads && about.Copies == nil):
			about = r.Progress.survey() // of another node, if the leadership moved meanwhile
		case r.node == st.Leader && r.NotLeader:
			about = &core.Survey{}
		}
		for _, m := range st.Members {
			if m.Node == r.node && r.Local != nil && r.Local.Damage != "" {
				damaged = append(damaged, m.Disk)
			}
		}
	}
	if about.Leads && about.Copies == nil && t.missed(st) {
		return nil
	}
	about.Damaged = damaged
	return about
}

// progressAge is how old the shared report on all replicas may be, apart from its reportTime.
const progressAge = 500 * time.Millisecond

// leaders returns the recent progress of all replicas, or nil if ctx ends first.
func (c *Checker) leaders(ctx context.Context) *told {
	all, _, _ := c.progress.Get(ctx)
	return all
}

// LeaderSurveys returns a function that gives the recent survey of a stream's leader, or nil if the leader did not answer.
func (c *Checker) LeaderSurveys(ctx context.Context) func(*core.Stream) *core.Survey {
	return c.leaders(ctx).leader
}
