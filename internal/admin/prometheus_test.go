package admin

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
	"trine/internal/util/prom"
)

func TestCombinedMetricsPageHasNodeAndStreamsAndNeedsALogin(t *testing.T) {
	a := New(slog.New(slog.DiscardHandler))
	a.Expose(StreamsPath, func(_ context.Context, _ url.Values, p *prom.Page) error {
		p.One("per_stream", prom.Gauge, "Test.", 1)
		return nil
	})
	w := httptest.NewRecorder()
	a.Metrics(MetricsPath, true).ServeHTTP(w, httptest.NewRequest("GET", allPath, nil))
	if text := w.Body.String(); !strings.Contains(text, "trine_node_serving") || !strings.Contains(text, "per_stream 1") {
		t.Errorf("got %s", text)
	}
	b := fronttest.New()
	defer b.Close()
	if code, _ := askAs(t, "", begun(t, b), "GET", allPath, ""); code != 401 {
		t.Errorf("without a login on the HTTP port: %d", code)
	}
}

func TestMetricsPortShowsNamesOnlyToAdmittedClients(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	defer b.Close()
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost})
	if err != nil {
		t.Fatal(err)
	}
	a := New(slog.New(slog.DiscardHandler))
	a.Begin(b, g, nil)
	defer a.End()
	if err := g.Await(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{StreamsPath, KafkaPath} {
		a.Expose(path, func(context.Context, url.Values, *prom.Page) error { return nil })
	}
	for _, c := range []struct {
		first, path, client string
		anonymous           bool
		want                int
	}{
		{MetricsPath, allPath, "10.0.0.9", false, 401},
		{MetricsPath, StreamsPath, "10.0.0.9", false, 401},
		{MetricsPath, KafkaPath, "10.0.0.9", false, 401},
		{KafkaPath, StreamsPath, "10.0.0.9", false, 401},
		{KafkaPath, MetricsPath, "10.0.0.9", false, 200},
		{MetricsPath, KafkaPath, "127.0.0.1", false, 200},
		{MetricsPath, KafkaPath, "10.0.0.9", true, 200},
	} {
		r, w := httptest.NewRequest("GET", "http://localhost"+c.path, nil), httptest.NewRecorder()
		r.RemoteAddr = c.client + ":9"
		a.Metrics(c.first, c.anonymous).ServeHTTP(w, r)
		if w.Code != c.want {
			t.Errorf("%+v: got status %d", c, w.Code)
		}
	}
}
