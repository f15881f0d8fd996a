package admin

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestLivenessFailsOnlyWhileTheEventLoopsHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New(slog.New(slog.DiscardHandler))
		var checks atomic.Int64
		expect := func(state string, after time.Duration, wantCode int, wantChecks int64) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			w := httptest.NewRecorder()
			a.ServeHTTP(w, httptest.NewRequest("GET", "http://localhost/livez", nil))
			synctest.Wait()
			if w.Code != wantCode || checks.Load() != wantChecks {
				t.Errorf("%s: got status %d after %d checks, want %d after %d", state, w.Code, checks.Load(), wantCode, wantChecks)
			}
		}
		expect("starting", 0, http.StatusOK, 0)
		expect("still starting", time.Hour, http.StatusOK, 0)

		respond := make(chan struct{})
		a.SetLoopCheck(func(context.Context) error {
			checks.Add(1)
			<-respond
			return nil
		})
		expect("started", 0, http.StatusOK, 1)
		expect("busy", loopStallMax, http.StatusOK, 1)
		expect("hung", time.Second, http.StatusServiceUnavailable, 1)
		close(respond)
		expect("recovered", 0, http.StatusOK, 2)
		expect("probed again at once", 0, http.StatusOK, 2)
		expect("probed rarely", time.Hour, http.StatusOK, 3)
	})
}
