package monitor

import (
	"fmt"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/httpjson"
	"trine/internal/service/timeseries"
)

func TestNodesSamplesAreCombinedBySubject(t *testing.T) {
	average := func(samples, backlog, observed float32) timeseries.Average {
		return timeseries.Average{Samples: samples, Values: timeseries.Values{valueBacklog: backlog, valueObserved: observed}}
	}
	for _, c := range []struct {
		name, subject string
		a, b          timeseries.Average
		want          any
	}{
		{"partitions add up", "object", average(12, 100, 2), average(12, 30, 1), 130.0},
		{"the leader failed after a third of the interval", "object", average(4, 100, 1), average(12, 50, 0.5), 100.0},
		{"the queue had no leader", "object", average(12, 0, 0), average(12, 0, 0), nil},
		{"all nodes know the group", "group", average(12, 40, 1), average(6, 40, 1), 40.0},
	} {
		var total intervalTotal
		total.add(c.a)
		total.add(c.b)
		field := map[string]string{"object": "waiting", "group": "lag"}[c.subject]
		if got := total.point(c.subject, 2); got[field] != c.want || got["partial"] != nil {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
	var total intervalTotal
	if total.add(average(12, 1, 1)); total.point("cluster", 2)["partial"] != true {
		t.Error("a sum that lacks a node is not marked")
	}
}

func TestChartKeepsTheSamplesOfAFailedNode(t *testing.T) {
	c, q := &newShop(t).survey.charts, ChartQuery{Of: "cluster"}
	c.withEarlierAnswers(q, map[core.NodeID][]timeseries.Average{1: {{Interval: 1}}, 2: {{Interval: 1}}})
	if got := c.withEarlierAnswers(q, map[core.NodeID][]timeseries.Average{1: {{Interval: 2}}}); got[1][0].Interval != 2 || len(got[2]) != 1 {
		t.Errorf("got %v", got)
	}
	for i := range 2 * historiesMax {
		c.withEarlierAnswers(ChartQuery{Name: fmt.Sprint(i)}, nil)
	}
	if len(c.answers) != historiesMax {
		t.Errorf("%d charts are cached", len(c.answers))
	}
}

func TestChartShowsRecordedRatesBacklogAndLag(t *testing.T) {
	s := newShop(t)
	s.survey.Close() // the test takes the samples
	s.survey.sampler.led = map[core.StreamID]*track{}
	s.survey.Record(timeseries.File{DiskFree: func() int64 { return 1 << 30 }}, nil)
	st, at := s.define("kafka/t/0", nil), front.Time(s.Cluster()).Truncate(sampleEvery).Add(-time.Minute)
	s.survey.sample(t.Context(), at)
	s.publish(st, make([]core.Record, 10)...)
	at = at.Add(sampleEvery)
	s.survey.measureLags(t.Context(), at, []Group{{Protocol: "kafka", Name: "g", Partitions: []Progress{{Stream: st.ID, Offset: new(core.Offset(3))}}}})
	s.survey.sample(t.Context(), at)
	for query, want := range map[string]map[string]any{
		"of=object&protocol=kafka&name=t":          {"in": 2.0, "waiting": 10.0, "at": at.UnixMilli()},
		"of=group&protocol=kafka&name=g&range=24h": {"lag": 7.0, "at": at.Truncate(5 * time.Minute).UnixMilli()},
		"of=cluster": {"in": 2.0},
		fmt.Sprint("of=node&node=", s.Self().Node): {"disk_free": float64(1 << 30)},
	} {
		q := ChartQuery{Range: "10m"}
		if err := httpjson.DecodeQuery(query, &q); err != nil {
			t.Fatal(err)
		}
		c, err := s.survey.Chart(t.Context(), q)
		if err != nil || len(c.Points) == 0 {
			t.Fatalf("%s: got %+v, %v", query, c, err)
		}
		for field, value := range want {
			if got := c.Points[len(c.Points)-1]; got[field] != value {
				t.Errorf("%s: got %v, want %v", query, got, want)
			}
		}
	}
}

func TestReadyIsAnAliasOfBacklog(t *testing.T) {
	if o := (&Object{Backlog: new(int64(5))}); !filter("ready>4")(o) || filter("ready>5")(o) {
		t.Error("ready does not compare the backlog")
	}
}
