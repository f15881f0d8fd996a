package matrix

import (
	"fmt"
	"testing"
	"time"

	"trine/internal/admin/health"
	"trine/internal/admin/health/healthtest"
	"trine/tests/support/nodes"
)

func status(host string) (*health.Report, error) {
	var h health.Report
	return &h, nodes.API(host, "GET", "guest:guest", "trine/v1/health", nil, &h)
}

// AwaitStatus fails the test unless the status of each host passes a check within the time.
func AwaitStatus(t *testing.T, when string, hosts []string, within time.Duration, check func(*health.Report) error) {
	t.Helper()
	deadline := time.Now().Add(within)
	for _, host := range hosts {
		for ; ; time.Sleep(200 * time.Millisecond) {
			h, err := status(host)
			if err == nil {
				err = check(h)
			}
			if err == nil {
				break
			}
			if time.Now().After(deadline) {
				t.Errorf("%s, asking %s: %v", when, host, err)
				return
			}
		}
	}
}

// ExplainBy sets the function that returns a running node. A cell that gives up waiting reports that node's status.
// Call it before NewCell.
func (s *Schedule) ExplainBy(host func() string) { s.host = host }

// ExplainBlocked describes whether the status of a host shows why a client has waited in vain.
func ExplainBlocked(host string) string {
	switch h, err := status(host); {
	case err != nil:
		return fmt.Sprint("failed to get the status: ", err)
	case h.Verdict == health.OK:
		return "status is OK although the row's client is blocked"
	default:
		return fmt.Sprintf("status is %s: %s", h.Verdict, healthtest.Describe(h))
	}
}
