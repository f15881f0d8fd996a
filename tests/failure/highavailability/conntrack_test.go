//go:build full

package highavailability

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"trine/tests/support/nodes"
)

const (
	tickle     = "/usr/libexec/heartbeat/tickle_tcp"
	unusedPort = 9
)

// checkResetsAreNotTracked checks that the segments of reset-connections leave no entry. The kernel would use it for
// the client's next connection from that port, which would never count as established.
func (c *cluster) checkResetsAreNotTracked() {
	const client = "127.0.0.1"
	entries := c.run(c.addressOwner(), fmt.Sprintf("nft add rule ip trine track ip daddr %s tcp dport %d drop; "+
		"echo %s:5672 %[1]s:%[2]d | %[4]s; sleep 1; conntrackd -i", client, unusedPort, c.Floating(), tickle))
	for line := range strings.Lines(entries) {
		if strings.Contains(line, fmt.Sprintf(" sport=5672 dport=%d ", unusedPort)) {
			c.t.Errorf("the segment is tracked: %s", line)
		}
	}
}

// checkBurstIsShared checks that a machine learns of all connections in a burst, although conntrackd gets no CPU time
// meanwhile. A client whose connection is missing there would not be reset when the address moves.
func (c *cluster) checkBurstIsShared(other int) {
	const connections = 5000
	owner := c.addressOwner()
	const pause, resume = "systemctl kill --signal STOP conntrackd", "systemctl kill --signal CONT conntrackd"
	c.run(other, pause)
	c.run(owner, pause)
	// The kernel tracks a segment in the middle of a connection like a new connection. Nothing answers these.
	c.run(owner, fmt.Sprintf("nft add rule ip trine track tcp dport %d drop; "+
		"seq --format '127.0.0.1:%%g %s:%[1]d' 10001 %[3]d | %s", unusedPort, c.Floating(), 10000+connections, tickle))
	c.run(owner, resume)
	time.Sleep(2 * time.Second)
	c.run(other, resume)
	nodes.Poller{Timeout: 10 * time.Second, Interval: time.Second}.Eventually(c.t, func() error {
		count := c.run(other, fmt.Sprintf("conntrackd -e | grep -F ' dport=%d ' | wc -l", unusedPort))
		if got := strings.TrimSpace(count); got != strconv.Itoa(connections) {
			return fmt.Errorf("machine %d knows %s connections, want %d", other, got, connections)
		}
		return nil
	})
}
