//go:build full

package api

import (
	"fmt"
	"strings"
	"testing"
)

func TestGroupIsReportedMissingOnlyIfItsCoordinatorResponds(t *testing.T) {
	c := startCluster(t, 3)
	c.run(t, `trine topic create clicks --protocol kafka --partitions 1; echo one | trine produce clicks
		for group in billing shipping; do trine consume clicks --group $group --ack; done`)
	c.Do(t, "kill", 3)
	c.awaitOutput(t, "trine group delete billing --if-exists --yes", `Deleted group "billing".`)
	if got := c.run(t, "trine group delete billing --if-exists --yes 2>&1"); strings.TrimSpace(got) != "Nothing to change." {
		t.Errorf("second deletion: got %q", got)
	}
	c.awaitOutput(t, "trine group describe shiping", `did you mean "shipping"?`)
	if got := c.run(t, "trine group list"); strings.Contains(got, "billing") || strings.Contains(got, "shiping") {
		t.Errorf("a lookup has created a group:\n%s", got)
	}

	// Without a majority, no node can coordinate the remaining group.
	c.Do(t, "kill", 2)
	poll.Eventually(t, func() error {
		got := c.run(t, "if trine group delete shipping --if-exists --yes 2>&1; then exit 1; fi")
		if want := `cannot determine whether group "shipping" exists`; !strings.Contains(got, want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}
