package metrics

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"trine/internal/front/socket"
	"trine/internal/util/memory"
	"trine/internal/util/prom"
)

func TestReservedMemoryIsReportedByUse(t *testing.T) {
	budget := socket.NewBudget(1 << 20)
	budget.Count(func() (int64, bool) { return 300, false })
	m := New(nil, Options{Budget: budget, Disk: func() (free, least int64) { return 0, 0 }})
	expect := func(samples ...string) {
		t.Helper()
		w := httptest.NewRecorder()
		prom.Handler(slog.New(slog.DiscardHandler), func(_ context.Context, _ url.Values, p *prom.Page) error {
			m.machine(p)
			return nil
		}).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
		for _, sample := range samples {
			if !strings.Contains(w.Body.String(), "\ntrine_memory_reserved_bytes"+sample+"\n") {
				t.Errorf("%s is missing from:\n%s", sample, w.Body)
			}
		}
	}
	reserved, _ := budget.Account().TryReserve(memory.Transactions, 100)
	budget.Account().Add(memory.Caches, 200)
	expect(`{use="transactions"} 100`, `{use="caches"} 200`, `{use="replication"} 300`, `{use="requests"} 0`)
	reserved.Release()
	expect(`{use="transactions"} 0`, `{use="caches"} 200`)
}
