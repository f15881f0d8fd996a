//go:build full

package highavailability

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"trine/tests/support/nodes"
)

// checkBurstIsShared checks that a machine learns of all connections in a burst, although conntrackd gets no CPU time
// meanwhile. A client whose connection is missing there would not be reset when the address moves.
func (c *cluster) checkBurstIsShared(other int) {
	const connections, port = 5000, 9 // no service of the cluster has this port
	owner := c.addressOwner()
	const pause, resume = "systemctl kill --signal STOP conntrackd", "systemctl kill --signal CONT conntrackd"
	c.run(other, pause)
	c.run(owner, pause)
	// The kernel tracks a segment in the middle of a connection like a new connection. Nothing answers these.
	c.run(owner, fmt.Sprintf("nft add rule ip trine track tcp dport %d drop; "+
		"seq --format '%s:%%g %[2]s:%[1]d' 2001 %[3]d | /usr/libexec/heartbeat/tickle_tcp", port, c.Floating(), 2000+connections))
	c.run(owner, resume)
	time.Sleep(2 * time.Second)
	c.run(other, resume)
	nodes.Poller{Timeout: 10 * time.Second, Interval: time.Second}.Eventually(c.t, func() error {
		count := c.run(other, fmt.Sprintf("conntrackd -e | grep -F ' dport=%d ' | wc -l", port))
		if got := strings.TrimSpace(count); got != strconv.Itoa(connections) {
			return fmt.Errorf("machine %d knows %s connections, want %d", other, got, connections)
		}
		return nil
	})
}
