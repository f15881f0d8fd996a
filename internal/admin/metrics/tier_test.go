package metrics

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/service/tier"
	"trine/internal/util/prom"
)

func tierPage(s tier.Status, led map[core.StreamID]core.Figures) string {
	w := httptest.NewRecorder()
	prom.Handler(slog.New(slog.DiscardHandler), func(_ context.Context, _ url.Values, p *prom.Page) error {
		addTier(p, s, led)
		return nil
	}).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	return w.Body.String()
}

func TestTierMetrics(t *testing.T) {
	if page := tierPage(tier.Status{}, map[core.StreamID]core.Figures{1: {Bytes: 5}}); page != "" {
		t.Errorf("without tiered storage: %s", page)
	}
	st := &core.Stream{}
	st.Keep.Tier.Upload = true
	manifest := &core.Manifest{Local: 10, End: 20, Objects: []core.TierObject{{Next: 10, Bytes: 100}, {Base: 10, Next: 20, Bytes: 50}}}
	f := core.Figures{Bytes: 80, Tier: &core.TierFigures{Stream: st, Manifest: manifest, LocalStart: 10, PendingBytes: 30}}
	led := map[core.StreamID]core.Figures{1: f, 2: f, 3: {Bytes: 5}}
	page := tierPage(tier.Status{URL: "s3://b", UploadDelayMs: 61_000, Damage: make([]tier.Damage, 2), Fetches: tier.Totals{Requests: 7, Errors: 3, Amount: 9}}, led)
	for _, want := range []string{"available 1", "upload_delay_seconds 61", "objects_damaged 2", "local_bytes 160", "remote_bytes 300",
		"remote_only_bytes 200", "upload_lag_bytes 60", `requests_failed_total{operation="fetch"} 3`, "fetched_bytes_total 9"} {
		if !strings.Contains(page, "\ntrine_tier_"+want+"\n") {
			t.Errorf("%q is missing from:\n%s", want, page)
		}
	}
	for _, s := range []tier.Status{{}, {URL: "s3://b", Error: "timeout"}} {
		if !strings.Contains(tierPage(s, led), "\ntrine_tier_available 0\n") {
			t.Errorf("the bucket counts as available with %+v", s)
		}
	}
	rules, err := os.ReadFile("../../../release/files/monitoring/alerts.yml")
	names := regexp.MustCompile(`trine_tier_\w+`).FindAllString(string(rules), -1)
	if len(names) == 0 {
		t.Fatalf("no alert uses these metrics: %v", err)
	}
	for _, name := range names {
		if !strings.Contains(page, "\n"+name+" ") {
			t.Errorf("an alert uses %s, which is not exported", name)
		}
	}
}
