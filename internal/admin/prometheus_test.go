package admin

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"trine/internal/front/fronttest"
	"trine/internal/util/prom"
)

func TestCombinedMetricsPageHasNodeAndStreamsAndNeedsALogin(t *testing.T) {
	a := New(slog.New(slog.DiscardHandler))
	a.Expose(StreamsPath, func(_ context.Context, _ url.Values, p *prom.Page) error {
		p.One("per_stream", prom.Gauge, "Test.", 1)
		return nil
	})
	w := httptest.NewRecorder()
	a.Metrics(MetricsPath).ServeHTTP(w, httptest.NewRequest("GET", allPath, nil))
	if text := w.Body.String(); !strings.Contains(text, "trine_node_serving") || !strings.Contains(text, "per_stream 1") {
		t.Errorf("got %s", text)
	}
	b := fronttest.New()
	defer b.Close()
	if code, _ := askAs(t, "", begun(t, b), "GET", allPath, ""); code != 401 {
		t.Errorf("without a login on the HTTP port: %d", code)
	}
}
