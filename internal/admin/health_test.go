package admin

import (
	"encoding/json"
	"log/slog"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
)

// TestOnlyCopiesOnLivingNodesCount: the catalog keeps the last copy in sync, and a voter a voter, when its node dies.
func TestOnlyCopiesOnLivingNodesCount(t *testing.T) {
	b := fronttest.New(fronttest.Nodes(3))
	defer b.Close()
	at := begun(t, b)
	b.Streams().Define(core.Definition{Name: "kafka/t/0", Policy: core.Majority(3), At: []core.NodeID{1, 2, 3}}, func(*core.Stream, error) {})
	b.Idle()
	ns := b.Cluster().Nodes()
	ns[1].Alive, ns[2].Silent, ns[0].Doubted = false, true, true
	b.SetNodes(ns)
	_, text := ask(t, at, "GET", "/api/trine/v1/streams", "")
	var got []health.Stream
	if err := json.Unmarshal([]byte(text), &got); err != nil || len(got) != 1 {
		t.Fatalf("%v: %s", err, text)
	}
	if s := got[0]; s.InSync != 1 || s.Members[1].InSync || s.Members[2].Alive || s.Promise.State != "down" ||
		s.Display != "t/0" || s.Object != "topic" {
		t.Errorf("%+v", s)
	}
	if _, text = ask(t, at, "GET", "/api/trine/v1/nodes", ""); !strings.Contains(text, `"state": "silent"`) ||
		strings.Count(text, `"alive": true`) != 1 {
		t.Errorf("%s", text)
	}
	_, brief := ask(t, at, "GET", "/api/trine/v1/nodes?brief", "")
	if !strings.Contains(brief, `"streams_led": 1`) || strings.Contains(brief, "copies_behind") {
		t.Errorf("want the counts of leaders without the details, got %s", brief)
	}
	_, text = ask(t, at, "GET", "/metrics", "")
	for _, m := range []string{"trine_node_serving 0", "trine_nodes_alive 1", "trine_streams_down 1"} {
		if !strings.Contains(text, m+"\n") {
			t.Errorf("metrics lack %q", m)
		}
	}
}

// TestStatusAnswersWhileOtherNodesHang asks a node whose peers accept requests and never answer.
func TestStatusAnswersWhileOtherNodesHang(t *testing.T) {
	t.Parallel()
	b := fronttest.New(fronttest.Nodes(3))
	defer b.Close()
	b.Streams().Define(core.Definition{Name: "kafka/t/0", Policy: core.Majority(3), At: []core.NodeID{2, 1, 3}}, func(*core.Stream, error) {})
	b.Idle()
	nodes := b.Cluster().Nodes()
	for i := range nodes {
		nodes[i].Release, nodes[i].Health = "1", core.Health{Reported: true}
	}
	b.SetNodes(nodes)
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost})
	if err != nil {
		t.Fatal(err)
	}
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	a := New(slog.New(slog.DiscardHandler))
	a.Begin(ledBy{b, 2}, g, func(core.NodeID) (net.Conn, error) { return net.Dial("tcp", silent.Addr().String()) })
	defer a.End()
	server := httptest.NewServer(a)
	defer server.Close()

	// A request that waits for its peers takes two seconds or more.
	get := func(path string) string {
		began := time.Now()
		_, text := ask(t, server.URL, "GET", path, "")
		if took := time.Since(began); took >= 2*time.Second {
			t.Errorf("%s took %v", path, took)
		}
		return text
	}
	var h health.Report
	var r health.Risk
	var o Overview
	for path, answer := range map[string]any{"overview": &o, "health": &h, "streams/risk?without=3": &r} {
		if err := json.Unmarshal([]byte(get("/api/trine/v1/"+path)), answer); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
	}
	both := []core.NodeID{2, 3}
	if h.Verdict != health.Degraded || h.Counts.Unknown != 1 || h.Counts.Survive != 0 || !slices.Equal(h.Unanswered, both) {
		t.Errorf("health: %+v", h)
	}
	if r.UnknownCount != 1 || !slices.Equal(r.Unanswered, both) {
		t.Errorf("risk: %+v", r)
	}
	if o.Verdict != health.Degraded || !slices.Equal(o.Unanswered, both) {
		t.Errorf("overview: %+v", o)
	}
	metrics := get("/metrics")
	for _, m := range []string{"trine_streams_risk_unknown 1", `trine_node_condition{condition="disk_stalled",node_id="2"} 0`} {
		if !strings.Contains(metrics, m+"\n") {
			t.Errorf("metrics lack %q", m)
		}
	}
}

// ledBy is a broker whose streams all have one leader.
type ledBy struct {
	*fronttest.Broker
	leader core.NodeID
}

func (b ledBy) Streams() front.Streams { return ledStreams{b.Broker.Streams(), b.leader} }

type ledStreams struct {
	front.Streams
	leader core.NodeID
}

func (s ledStreams) List(prefix string) (all []*core.Stream) {
	for _, st := range s.Streams.List(prefix) {
		led := *st
		led.Leader = s.leader
		all = append(all, &led)
	}
	return all
}

func TestMetricsReportZonesAndCauses(t *testing.T) {
	b := fronttest.New(fronttest.Nodes(3))
	defer b.Close()
	at := begun(t, b)
	b.Streams().Define(core.Definition{Name: "kafka/t/0", Policy: core.Majority(3), At: []core.NodeID{1, 2, 3}}, func(*core.Stream, error) {})
	b.Idle()
	nodes := b.Cluster().Nodes()
	for i := range nodes {
		nodes[i].Rack, nodes[i].Voter = "aab"[i:i+1], true
	}
	nodes[2].Health = core.Health{Reported: true, Disk: core.DiskStalled, Unreachable: []core.NodeID{2}}
	b.SetNodes(nodes)
	_, text := ask(t, at, "GET", "/metrics", "")
	for _, m := range []string{`trine_zone_streams_at_risk{rack="a"} 1`, `trine_zone_streams_at_risk{rack="b"} 0`,
		`trine_zone_metadata_at_risk{rack="a"} 1`, `trine_zone_metadata_at_risk{rack="b"} 0`, "trine_streams_in_one_zone 1",
		"trine_streams_at_risk 1", "trine_copies_missing 1", `trine_node_condition{condition="disk_stalled",node_id="3"} 1`,
		`trine_node_unreachable{node_id="3",peer_id="2"} 1`, `trine_node_unreachable{node_id="1",peer_id="2"} 0`} {
		if !strings.Contains(text, m+"\n") {
			t.Errorf("metrics lack %q", m)
		}
	}
	for query, code := range map[string]int{"zone=a": 200, "zone=b&without=1": 200, "zone=c": 400, "zone=a&without=9": 400, "": 400} {
		got, text := ask(t, at, "GET", "/api/trine/v1/streams/risk?"+query, "")
		if got != code || code == 200 && !strings.Contains(text, `"stops_count": 1`) {
			t.Errorf("%s: got %d %s", query, got, text)
		}
	}
}

func TestReplicaReadinessIsOptionalAndPermanent(t *testing.T) {
	b := fronttest.New(fronttest.Nodes(3))
	defer b.Close()
	at := begun(t, b)
	for i, c := range []struct {
		voter bool
		path  string
		code  int
	}{
		{false, "/readyz", 200}, {false, "/readyz?replicas=all", 400}, {false, "/readyz?replicas=in-sync", 503},
		{true, "/readyz?replicas=in-sync", 200}, {false, "/readyz?replicas=in-sync", 200},
	} {
		nodes := b.Cluster().Nodes()
		for k := range nodes {
			nodes[k].Voter = c.voter || !nodes[k].Self
		}
		b.SetNodes(nodes)
		if code, text := askAs(t, "", at, "GET", c.path, ""); code != c.code {
			t.Errorf("step %d, %s: got %d %s, want %d", i, c.path, code, text, c.code)
		}
	}
}
