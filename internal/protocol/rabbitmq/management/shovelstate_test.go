package management

import (
	"testing"

	"trine/internal/protocol/rabbitmq/transfer"
)

func TestShovelStateIsOneThatRabbitmqadminDecodes(t *testing.T) {
	for _, c := range []struct {
		status       transfer.Status
		state, exact string
	}{
		{transfer.Status{State: transfer.Starting}, "starting", "starting"},
		{transfer.Status{State: transfer.Running}, "running", "running"},
		{transfer.Status{State: transfer.Running, Blocked: true}, "running", "blocked"},
		{transfer.Status{State: transfer.Running, Throttled: true}, "running", "flow"},
		{transfer.Status{State: transfer.Failed}, "terminated", "terminated"},
		{transfer.Status{State: transfer.Stopped}, "terminated", "stopped"},
	} {
		got := shovelObject(c.status)
		if got["state"] != c.state || got["trine_state"] != c.exact || c.state == "running" && got["blocked_status"] != c.exact ||
			(got["reason"] != nil) != c.status.Blocked {
			t.Errorf("got %v, want state %s and trine_state %s", got, c.state, c.exact)
		}
	}
}
