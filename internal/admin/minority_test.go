package admin

import (
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"trine/internal/admin/await"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
)

// minority is a node on which nothing that needs a majority is answered.
type minority struct{ *fronttest.Broker }

type minorityCluster struct{ front.Cluster }

func (m minority) Cluster() front.Cluster { return minorityCluster{m.Broker.Cluster()} }

func (minorityCluster) Sync(func(error)) {}

func TestReadsAreAnsweredAtOnceWithoutAMajority(t *testing.T) {
	b := fronttest.New(fronttest.Nodes(3))
	t.Cleanup(b.Close)
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost})
	if err != nil {
		t.Fatal(err)
	}
	b.Idle()
	nodes := b.Cluster().Nodes()
	nodes[0].Doubted, nodes[1].Silent, nodes[2].Silent = true, true, true
	b.SetNodes(nodes)
	a := New(slog.New(slog.DiscardHandler))
	a.Begin(minority{b}, g, nil)
	t.Cleanup(a.End)
	s := httptest.NewServer(a)
	t.Cleanup(s.Close)
	for path, want := range map[string]string{"overview": `"verdict": "critical"`, "health": `"verdict": "critical"`,
		"groups": `"missing"`, "objects": `"items"`, "clients": `"items"`, "nodes": `"alone"`, "events": `"missing"`,
		"nodes/leaving?node=1": "majority", "streams?name=other": "majority"} {
		began := time.Now()
		if _, body := ask(t, s.URL, "GET", "/api/trine/v1/"+path, ""); !strings.Contains(body, want) || time.Since(began) >= await.Timeout {
			t.Errorf("%s: after %v: %s; want %s", path, time.Since(began), body, want)
		}
	}
	if _, body := ask(t, s.URL, "POST", "/api/trine/v1/definitions?dry_run=true", `{"acls":[]}`); !strings.Contains(body, "majority") {
		t.Errorf("definitions were compared with a state that may be outdated: %s", body)
	}
}
