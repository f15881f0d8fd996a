package monitor

import (
	"context"
	"maps"
	"net/url"
	"strconv"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/timeseries"
)

// chartRange is a period that can be requested, and the index of its resolution in timeseries.Resolutions.
type chartRange struct {
	period     time.Duration
	resolution int
}

var chartRanges = map[string]chartRange{
	"10m": {10 * time.Minute, 0}, "1h": {time.Hour, 1}, "6h": {6 * time.Hour, 2}, "24h": {24 * time.Hour, 2},
}

// chartFields maps, for each subject, the name of each value in a response to its position in timeseries.Values.
var chartFields = map[string]map[string]int{
	"cluster":  {"in": valueIn, "out": valueOut, "waiting": valueBacklog},
	"object":   {"in": valueIn, "out": valueOut, "waiting": valueBacklog},
	"group":    {"lag": valueBacklog},
	"exchange": {"in": valueIn, "out": valueOut},
	"node":     {"memory": valueMemory, "disk_free": valueDiskFree},
}

// ChartQuery selects the subject and the period of a Chart.
type ChartQuery struct {
	Of       string           `query:"of" required:"true" enum:"cluster,object,group,exchange,node" doc:"cluster and node require the monitoring tag"`
	Protocol sharing.Protocol `query:"protocol" doc:"of an object or group"`
	VHost    string           `query:"vhost" doc:"of a queue or exchange"`
	Name     string           `query:"name" empty:"ok" doc:"of an object, group or exchange"`
	Node     core.NodeID      `query:"node" minimum:"1"`
	Range    string           `query:"range" enum:"10m,1h,6h,24h" doc:"the period (default 10m)"`
}

// Chart is the history of one subject. Intervals for which nothing is known have no point.
type Chart struct {
	From    int64            `json:"from"` // start of the first interval, in ms since 1970
	To      int64            `json:"to"`   // start of the last interval
	StepMs  int64            `json:"step_ms"`
	Points  []map[string]any `json:"points"`            // at, the subject's chartFields, and partial
	Missing []core.NodeID    `json:"missing,omitempty"` // nodes that did not answer
}

// charts holds this node's time series, and the latest answers of the other nodes. These keep a chart that
// is being watched complete when a node fails.
type charts struct {
	store *timeseries.Store

	mu      sync.Mutex
	answers recentlyUsed[ChartQuery, map[core.NodeID][]timeseries.Average]
}

// Chart combines the samples of all nodes. The caller must check that the user may see the subject.
func (s *Survey) Chart(ctx context.Context, q ChartQuery) (*Chart, error) {
	span := chartRanges[q.Range]
	resolution := timeseries.Resolutions[span.resolution]
	last := resolution.Interval(front.Time(s.core.Cluster()).Add(-sampleEvery / 2)) // by then, all nodes have taken their sample
	first := last + 1 - uint32(span.period/resolution.Step)
	path := PartPath + "?" + url.Values{"of": {ofSeries}, "subject": {q.Of}, "protocol": {string(q.Protocol)}, "vhost": {q.VHost},
		"name": {q.Name}, "range": {q.Range}}.Encode()
	parts := FanOut(ctx, s.core.Cluster(), func(n *core.NodeInfo) bool { return !n.Witness && (q.Of != "node" || n.Node == q.Node) },
		func(n core.NodeInfo) ([]timeseries.Average, error) {
			if n.Self {
				return s.ownSeries(q), nil
			}
			return Decode[[]timeseries.Average](s.nodes.Poll(ctx, n, path))
		})
	if len(parts) == 0 {
		return nil, &core.Error{Op: "get history of node", Name: strconv.Itoa(int(q.Node)), Kind: core.NotExist}
	}
	step := resolution.Step.Milliseconds()
	c := &Chart{From: int64(first) * step, To: int64(last) * step, StepMs: step, Points: []map[string]any{}}
	answers := map[core.NodeID][]timeseries.Average{}
	for _, p := range parts {
		if p.Err != nil {
			c.Missing = append(c.Missing, p.Node)
			continue
		}
		answers[p.Node] = p.V
	}
	totals := make([]intervalTotal, last-first+1)
	for _, averages := range s.charts.withEarlierAnswers(q, answers) {
		for _, a := range averages {
			if first <= a.Interval && a.Interval <= last {
				totals[a.Interval-first].add(a)
			}
		}
	}
	for i := range totals {
		if point := totals[i].point(q.Of, len(parts)); point != nil {
			point["at"] = c.From + int64(i)*step
			c.Points = append(c.Points, point)
		}
	}
	return c, nil
}

// withEarlierAnswers remembers the nodes' answers, and adds the previous answers of the nodes that are missing.
func (c *charts) withEarlierAnswers(q ChartQuery, answers map[core.NodeID][]timeseries.Average) map[core.NodeID][]timeseries.Average {
	c.mu.Lock()
	defer c.mu.Unlock()
	all, earlier := map[core.NodeID][]timeseries.Average{}, c.answers.use(q)
	maps.Copy(all, *earlier)
	maps.Copy(all, answers)
	*earlier = all
	return all
}

// tellSeries answers another node's request for ownSeries.
func (s *Survey) tellSeries(q url.Values) (any, error) {
	query := ChartQuery{Of: q.Get("subject"), Protocol: sharing.Protocol(q.Get("protocol")), VHost: q.Get("vhost"), Name: q.Get("name"),
		Range: q.Get("range")}
	if _, known := chartRanges[query.Range]; !known || chartFields[query.Of] == nil {
		return nil, core.Fail("read history", core.Invalid, "unknown subject %q or range %q", query.Of, query.Range)
	}
	return s.ownSeries(query), nil
}

// ownSeries returns this node's samples of a subject.
func (s *Survey) ownSeries(q ChartQuery) []timeseries.Average {
	var keys []timeseries.Key
	switch q.Of {
	case "cluster":
		keys = append(keys, timeseries.Key{Kind: seriesCluster})
	case "node":
		keys = append(keys, timeseries.Key{Kind: seriesNode})
	case "group":
		keys = append(keys, groupSeries(groupKey{q.Protocol, q.Name}))
	case "exchange":
		keys = append(keys, exchangeSeries(q.VHost, q.Name))
	case "object":
		for _, st := range s.Parts(&Object{Protocol: q.Protocol, VHost: q.VHost, Name: q.Name}) {
			keys = append(keys, streamSeries(st.ID))
		}
	}
	span, now := chartRanges[q.Range], front.Time(s.core.Cluster())
	resolution := timeseries.Resolutions[span.resolution]
	return s.charts.store.Query(keys, span.resolution, resolution.Interval(now.Add(-span.period)), resolution.Interval(now))
}

// intervalTotal adds up the samples that the nodes took in one interval.
type intervalTotal struct {
	sums    [len(timeseries.Values{})]float64
	samples float64 // of the node that took the most
	nodes   int
}

func (t *intervalTotal) add(a timeseries.Average) {
	for i, v := range a.Values {
		t.sums[i] += float64(v) * float64(a.Samples)
	}
	t.samples, t.nodes = max(t.samples, float64(a.Samples)), t.nodes+1
}

// point returns the averages of a subject, or nil if no node observed it.
func (t *intervalTotal) point(subject string, nodes int) map[string]any {
	// The nodes' shares add up, but time during which a queue had no leader must not lower its average.
	samples, partial := min(t.samples, t.sums[valueObserved]), t.nodes < nodes
	switch subject {
	case "exchange": // every node observes it all the time
		samples = t.samples
	case "group": // each node that observes it reports the whole lag
		samples, partial = t.sums[valueObserved], false
	}
	if samples < 0.5 {
		return nil
	}
	point := map[string]any{}
	for name, i := range chartFields[subject] {
		point[name] = round(t.sums[i] / samples)
	}
	if partial {
		point["partial"] = true
	}
	return point
}
