//go:build full

package mqttfaults

import (
	"errors"
	"fmt"
	"testing"

	"trine/internal/drill/mqttclient"
	"trine/tests/support/nodes"
)

func TestDrainedNodeSendsClientsToOtherNodes(t *testing.T) {
	const drained, useAnotherServer = 1, 0x9C
	c := startCluster(t)
	tr := c.startTraffic(2*size, trafficInterval)
	c.await("messages before the drain", tr.progress())
	check(t, nodes.API(c.Hosts[1], "POST", "guest:guest", "trine/v1/nodes/drain", map[string]int{"node": drained}, nil))
	c.await("the clients to leave", func() error {
		return forAll(tr.clients, func(cl *client) error {
			if l := cl.current(); !l.up() || l.node == drained {
				return fmt.Errorf("%s has not left node %d: %v", cl.ID, l.node, l.err)
			}
			return nil
		})
	})
	c.await("a refusal", func() error {
		conn, err := c.newClient("late", 0).Connect(t.Context(), c.address(drained))
		if err == nil {
			conn.Close()
		}
		if refusal, ok := errors.AsType[*mqttclient.Error](err); !ok || refusal.Code != useAnotherServer {
			return fmt.Errorf("got %v, want CONNACK 0x9C", err)
		}
		return nil
	})
	c.await("messages after the drain", tr.progress())
	c.finishTraffic(tr)
}
