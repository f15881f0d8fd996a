//go:build full

package console

import (
	"testing"

	"trine/tests/support/nodes"
)

func TestLinksAreShown(t *testing.T) {
	var sites [2]*nodes.Cluster
	for i, address := range []string{"127.0.41.1", "127.0.42.1"} {
		c, err := nodes.DevAt(address, t.TempDir(), 1)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Stop()
		sites[i] = c
	}
	runStories(t, sites[0], "links.mjs", "CONSOLE_OTHER=http://"+sites[1].Hosts[0]+":15672")
}
