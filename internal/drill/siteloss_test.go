//go:build full

package drill

import (
	"strings"
	"testing"
	"time"
)

// TestSiteLossAccountsForEveryMessage runs one cycle with real processes for each RocketMQ client. It does not check
// the times.
func TestSiteLossAccountsForEveryMessage(t *testing.T) {
	program := broker(t)
	alone(t)
	t.Run("Apache client", func(t *testing.T) { loseSite(t, program, 3, apacheRocket{}) })
	t.Run("built-in client", func(t *testing.T) { loseSite(t, program, 1, builtinRocket{}) })
}

func loseSite(t *testing.T, program string, nodes int, rocket rocketLibrary) {
	r, err := RunSiteLoss(t.Context(), SiteLossOptions{Duration: time.Second, Progress: func(line string) { t.Log(line) },
		SiteOptions: SiteOptions{Program: program, Address: "127.0.27.0", Nodes: nodes, Streams: 9, Rate: 180,
			RoundTrip: 50 * time.Millisecond, rocket: rocket}})
	if err != nil {
		t.Fatal(err)
	}
	var report strings.Builder
	if err := r.Print(&report); err != nil {
		t.Fatal(err)
	}
	t.Log("\n" + report.String())
	for _, violation := range r.Violations {
		t.Error(violation)
	}
	if len(r.Protocols) != 5 || r.Lag.Messages == 0 {
		t.Errorf("judged %d protocols, and measured the lag of %d messages", len(r.Protocols), r.Lag.Messages)
	}
}
