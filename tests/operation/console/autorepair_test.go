//go:build full

package console

import (
	"fmt"
	"strings"
	"testing"

	"trine/tests/support/nodes"
)

// TestOverviewShowsAPendingRepair has its own cluster, because it needs a node that is down and a spare one.
func TestOverviewShowsAPendingRepair(t *testing.T) {
	c, err := nodes.DevAt("127.0.28.1", t.TempDir(), 4)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Stop)
	mustRequest(t, c, "PUT", "queues/%2F/orders", `{"durable":true,"node":"trine@node4","arguments":{"x-queue-type":"quorum"}}`)
	mustRequest(t, c, "PUT", "queues/%2F/mails", `{"durable":true,"node":"trine@node4"}`)
	c.Until(t, 1, func(s *nodes.Status) error { // the requests only start the moves
		for _, stream := range s.Streams {
			if strings.HasPrefix(stream.Name, "amqp/q/") && (stream.Leader != 4 || stream.InSync != len(stream.Members) || len(stream.Members)%2 == 0) {
				return fmt.Errorf("%s has not finished moving to node 4: %+v", stream.Name, stream)
			}
		}
		return nil
	})
	c.Do(t, "kill", 4)
	runStories(t, c, "autorepair.mjs")
}
