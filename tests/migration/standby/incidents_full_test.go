//go:build full

package standby

import (
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"

	"trine/internal/standby/driver"
	"trine/tests/migration/standby/site"
)

func TestIncidentsAreReportedWithoutUnderstatement(t *testing.T) {
	t.Parallel()
	east, west := site.Start(t, site.Options{Nodes: 1}), site.Start(t, site.Options{Nodes: 1})
	for _, name := range []string{"orders", "obsolete", "untouched"} {
		east.Run(t, "queue", "create", name)
	}
	east.Run(t, "topic", "create", "clicks")
	west.Follow(t, east)
	west.Run(t, "link", "pause", site.Link)
	east.Feed(t, "first\n", "produce", "orders")
	east.Run(t, "queue", "create", "empty", "--type", "quorum", "--argument", "x-max-length=5")
	east.Run(t, "queue", "delete", "obsolete", "--yes")
	east.Run(t, "topic", "create", "late", "--partitions", "3")
	east.Run(t, "topic", "alter", "clicks", "--setting", "retention.ms=12345678")

	var result driver.Result
	out := west.Run(t, "link", "promote", site.Link, "--force", "--yes", "--json")
	if err := json.Unmarshal([]byte(out), &result); err != nil || result.Report == nil || result.Report.EndsAt == 0 {
		t.Errorf("the report does not say as of when the end offsets are known: %s", out)
	}
	if out := west.Run(t, "link", "promote", site.Link, "--skip", "1000", "--yes"); out != "This cluster is already the primary. Nothing was changed.\n" {
		t.Errorf("promotion of a primary: %s", out)
	}
	west.Run(t, "queue", "create", "afterwards")
	east.AwaitPhase(t, "fenced")
	mustFail(t, east, "", "rejoin first", "link", "lost")
	east.Run(t, "link", "rejoin", site.Link, "--yes")
	lost := east.Run(t, "link", "lost")
	t.Log(lost)
	mustContain(t, lost, "created or changed: queue empty", `type: "quorum"`, `"x-max-length":5`, "deleted: queue obsolete",
		"kafka topic late, partition 0 to 2", "has other settings on the primary: kafka topic clicks", "retention_ms: 12345678")
	if strings.Contains(lost, "untouched") || strings.Contains(lost, "afterwards") || strings.Contains(lost, ": queue orders") {
		t.Errorf("changes are listed that were not lost:\n%s", lost)
	}

	east.AwaitCopied(t)
	east.Run(t, "link", "promote", site.Link, "--force", "--yes")
	west.AwaitPhase(t, "fenced")
	east.Feed(t, "second\n", "produce", "orders")
	if out := west.Run(t, "link", "promote", site.Link, "--force", "--yes"); strings.Contains(out, "last contact") {
		t.Errorf("the promotion of a fenced cluster printed an earlier report: %s", out)
	}
	east.AwaitPhase(t, "fenced")
	east.Run(t, "link", "rejoin", site.Link, "--yes")
	mustFail(t, east, "", "--term", "link", "lost", "export", "orders")
	if out := east.Run(t, "link", "lost", "export", "orders", "--term", "4"); strings.Contains(out, "first") || !strings.Contains(out, "second") {
		t.Errorf("export of the second incident: %s", out)
	}

	east.AwaitCopied(t)
	east.Kill()
	if err := os.RemoveAll(east.Node(1)); err != nil {
		t.Fatal(err)
	}
	east.Restart(t)
	site.Eventually(t, func() error {
		if out := west.Run(t, "link", "status", site.Link); !strings.Contains(out, "everything, because there is no standby") {
			return errors.New(out)
		}
		return nil
	})
}
