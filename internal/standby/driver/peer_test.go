package driver

import (
	"net/http"
	"testing"
	"time"

	"trine/internal/front/socket"
	"trine/internal/standby"
)

func TestResponseCountsAgainstTheBudgetWhileItArrives(t *testing.T) {
	const size = 4 * standby.FetchBytes
	for _, route := range []string{controlRoute, fetchRoute} {
		budget, want := socket.NewBudget(socket.NodeBytesMax), int64(size/2)
		c := newCaller(t, func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write(make([]byte, size))
			for deadline := time.Now().Add(stallTimeoutMin / 2); budget.Used() < want; time.Sleep(time.Millisecond) {
				if time.Now().After(deadline) {
					t.Errorf("%s: %d bytes are counted, want at least %d", route, budget.Used(), want)
					break
				}
			}
			panic(http.ErrAbortHandler)
		})
		c.route, c.client.budget = route, budget
		if _, err := c.call(t.Context(), nil); err == nil {
			t.Errorf("%s: an incomplete response was accepted", route)
		}
		if used := budget.Used(); used != 0 {
			t.Errorf("%s: %d bytes are still counted after the failure", route, used)
		}
	}
}
