//go:build full

package standby

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"trine/tests/migration/standby/site"
)

func TestStandbyOutlivesASnapshotOfItsPrimary(t *testing.T) {
	t.Parallel()
	east, west := site.Start(t, site.Options{Nodes: 1}), site.Start(t, site.Options{Nodes: 1})
	east.Run(t, "topic", "create", "orders")
	east.Feed(t, "kept\n", "produce", "orders")
	west.Follow(t, east)

	east.Kill()
	snapshot := t.TempDir()
	if err := os.CopyFS(snapshot, os.DirFS(east.Node(1))); err != nil {
		t.Fatal(err)
	}
	east.Restart(t)
	east.Run(t, "topic", "create", "invoices")
	east.Feed(t, "only copy\n", "produce", "invoices")
	east.Feed(t, "lost\n", "produce", "orders")
	east.Feed(t, "a-long-password\n", "user", "add", "auditor")
	west.AwaitCopied(t)

	east.Kill()
	if err := os.RemoveAll(east.Node(1)); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(snapshot, east.Node(1)); err != nil {
		t.Fatal(err)
	}
	east.Restart(t)
	east.Feed(t, "new 1\nnew 2\n", "produce", "orders")
	for _, s := range []*site.Site{east, west} {
		site.Eventually(t, func() error {
			if status, err := s.LinkStatus(); err != nil || !strings.Contains(status.Error, "disk snapshot") {
				return fmt.Errorf("the link does not report the snapshot: %+v, %v", status, err)
			}
			return nil
		})
	}
	mustHave(t, west, "only copy", "invoices")
	mustHave(t, west, "kept lost", "orders")

	west.Run(t, "link", "rejoin", site.Link, "--yes")
	west.AwaitCopied(t)
	mustContain(t, west.Run(t, "link", "lost"), "invoices", "orders", "auditor")
	mustContain(t, west.Run(t, "link", "lost", "export", "invoices"), "only copy")
	if exported := west.Run(t, "link", "lost", "export", "orders"); strings.Count(exported, "\n") != 1 || !strings.Contains(exported, `"lost"`) {
		t.Errorf("exported %q, want only the lost record", exported)
	}
	west.Run(t, "link", "switch", site.Link)
	mustHave(t, west, "kept new 1 new 2", "orders")
}
