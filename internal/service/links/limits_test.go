package links

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/front/socket"
	"trine/internal/util/outbound"
)

func TestAcquireAdmitsOneRequestBeyondTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := socket.NewBudget(400)
		m := &Manager{o: Options{Budget: budget}}
		acquire := func(bytes int) (func(), error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return m.Acquire(ctx, bytes)
		}
		releaseLarge, err := acquire(150) // the first request is always admitted
		if wantError(t, err, ""); budget.Used() != 150 {
			t.Errorf("the budget counts %d bytes, want 150", budget.Used())
		}
		_, err = acquire(150)
		wantError(t, err, "deadline")
		releaseLarge()
		releaseLarge()
		for _, want := range []string{"", "", "", "deadline"} {
			_, err = acquire(50)
			wantError(t, err, want)
		}
	})
}

func TestThrottleObeysTheRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &Manager{o: Options{Policy: testPolicy(t, outbound.Settings{Hosts: []string{"none"}, RateMax: "1000"})}}
		start := time.Now()
		for range 11 {
			wantError(t, m.Throttle(t.Context(), 1000), "")
		}
		if took := time.Since(start).Round(time.Second); took != 10*time.Second {
			t.Errorf("waited %v of simulated time, want 10s", took)
		}
	})
}
