package admin

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
)

// listedBroker has a fixed list of streams, whose local replicas end at offset 3.
type listedBroker struct {
	*fronttest.Broker
	all []*core.Stream
}

func (b listedBroker) Streams() front.Streams { return listedStreams{b.Broker.Streams(), b.all} }
func (b listedBroker) Log() front.Log         { return shortLogs{b.Broker.Log()} }

type listedStreams struct {
	front.Streams
	all []*core.Stream
}

func (s listedStreams) List(string) []*core.Stream { return s.all }

type shortLogs struct{ front.Log }

func (shortLogs) Read(r core.Read, done func([]core.ReadAnswer)) {
	answers := make([]core.ReadAnswer, len(r.Parts))
	for i := range answers {
		answers[i] = core.ReadAnswer{Committed: 3, Err: &core.Error{Kind: core.OutOfRange}}
	}
	done(answers)
}

// pipeListener accepts the connections of its method dial.
type pipeListener chan net.Conn

func (l pipeListener) Close() error   { return nil }
func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) dial(core.NodeID) (net.Conn, error) {
	client, server := net.Pipe()
	l <- server
	return client, nil
}

func TestHealthOfManyStreamsCollectsOffsetsOnlyIfItUsesThem(t *testing.T) {
	for _, tt := range []struct {
		name, query  string
		lagging      bool
		offsetRounds int32
		behind       core.Offset
	}{
		{name: "healthy"},
		{name: "lagging replica", lagging: true, offsetRounds: 1, behind: 4},
		{name: "list requested", query: "?streams=kafka/t/4999", offsetRounds: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := listedBroker{Broker: fronttest.New(fronttest.Nodes(2))}
			defer b.Close()
			nodes := b.Cluster().Nodes()
			members := []core.Member{{Node: 2, Disk: nodes[1].Disk, InSync: true}, {Node: 1, Disk: nodes[0].Disk, InSync: true}}
			for i := range 5000 {
				b.all = append(b.all, &core.Stream{ID: core.StreamID(100 + i), Leader: 2, Members: members,
					Definition: core.Definition{Name: fmt.Sprint("kafka/t/", i), Policy: core.Majority(2)}})
			}
			var offsetRounds atomic.Int32
			listener := make(pipeListener)
			peer := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/api/trine/v1/streams" {
					http.NotFound(w, r)
					return
				}
				report := map[string]any{"id": b.all[0].ID}
				if tt.lagging {
					report["behind"] = []map[string]any{{"disk": fmt.Sprintf("%016x", uint64(nodes[0].Disk)), "ms": 60_000}}
				}
				if !r.URL.Query().Has("progress") {
					offsetRounds.Add(1)
					report["local"] = health.Ends{Committed: 7}
				}
				json.NewEncoder(w).Encode([]any{report})
			})}
			go peer.Serve(listener)
			defer peer.Close()
			defer close(listener)
			gate, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost})
			if err != nil {
				t.Fatal(err)
			}
			a := New(slog.New(slog.DiscardHandler))
			a.Begin(b, gate, listener.dial)
			defer a.End()

			var q healthQuery
			r := httptest.NewRequest("GET", "/api/trine/v1/health"+tt.query, nil)
			if err := httpjson.DecodeQuery(r.URL.RawQuery, &q); err != nil {
				t.Fatal(err)
			}
			h, err := a.health(&httpjson.Request{Request: r}, q)
			if err != nil {
				t.Fatal(err)
			}
			if got := offsetRounds.Load(); got != tt.offsetRounds || h.Nodes[0].BehindRecords != tt.behind || len(h.Unanswered) > 0 {
				t.Errorf("%s: %d requests for offsets, %d records behind, unanswered %v; want %d requests and %d records",
					tt.name, got, h.Nodes[0].BehindRecords, h.Unanswered, tt.offsetRounds, tt.behind)
			}
		})
	}
}
