//go:build full

package console

import (
	"testing"

	"trine/tests/support/nodes"
)

// TestConsoleHelpsInAnOutage has its own cluster, because it drains and kills nodes.
func TestConsoleHelpsInAnOutage(t *testing.T) {
	c := nodes.Must(nodes.DevAt("127.0.9.1", t.TempDir(), 3))(t)
	t.Cleanup(c.Stop)
	runStories(t, c, "outage.mjs")
}
