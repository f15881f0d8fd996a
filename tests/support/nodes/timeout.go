package nodes

import (
	"fmt"
	"testing"
	"time"
)

// LongFailureTimeout is the longest failure timeout that a cluster accepts. With the default of one second, a stall of
// the machine moves leaders and disconnects clients, so Dev, DevAt and Serve set this one. The other nodes still notice
// a killed node immediately.
const LongFailureTimeout = 20 * time.Second

// SetFailureTimeout sets the failure timeout, and waits until the change is complete on every node.
func (c *Cluster) SetFailureTimeout(t *testing.T, d time.Duration) {
	t.Helper()
	Check(t, c.setFailureTimeout(d))
}

func (c *Cluster) setFailureTimeout(d time.Duration) error {
	poller := Poller{Timeout: time.Minute, Interval: 20 * time.Millisecond}
	// A new cluster refuses the request until it has raised its version.
	err := poller.Poll(func() error {
		return c.API("PUT", "guest:guest", "trine/v1/cluster/failure-timeout", fmt.Sprintf(`{"timeout_ms":%d}`, d.Milliseconds()), nil)
	})
	if err != nil {
		return fmt.Errorf("set the failure timeout to %v: %w", d, err)
	}
	for _, host := range c.Hosts {
		err := poller.Poll(func() error {
			out, err := Trine("cluster", "failure-timeout", "--http", host+":15672")
			if err == nil && out != fmt.Sprintf("The failure timeout is %v.\n", d) {
				err = fmt.Errorf("the change is not complete: %s", out)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("set the failure timeout to %v on %s: %w", d, host, err)
		}
	}
	return nil
}

// tolerateStalls sets LongFailureTimeout, unless the cluster has a single node, which is never declared failed.
func (c *Cluster) tolerateStalls() error {
	if len(c.Hosts) == 1 {
		return nil
	}
	return c.setFailureTimeout(LongFailureTimeout)
}
