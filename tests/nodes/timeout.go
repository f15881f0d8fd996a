package nodes

import (
	"fmt"
	"testing"
	"time"
)

// LongFailureTimeout is the longest failure timeout that a cluster accepts. With the default, a stall of the machine
// moves leaders and disconnects clients, so tests that expect neither should set this one. The other nodes still
// notice a killed node immediately.
const LongFailureTimeout = 20 * time.Second

// SetFailureTimeout sets the failure timeout, and waits until the change is complete on every node.
func (c *Cluster) SetFailureTimeout(t *testing.T, d time.Duration) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	retry := func(try func() error) {
		t.Helper()
		for err := try(); err != nil; err = try() {
			if time.Now().After(deadline) {
				t.Fatalf("failed to set the failure timeout to %v: %v", d, err)
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
	// A new cluster refuses the request until it has raised its version.
	retry(func() error {
		return c.API("PUT", "guest:guest", "trine/v1/cluster/failure-timeout", fmt.Sprintf(`{"timeout_ms":%d}`, d.Milliseconds()), nil)
	})
	for _, host := range c.Hosts {
		retry(func() error {
			out, err := Trine("cluster", "failure-timeout", "--http", host+":15672")
			if err == nil && out != fmt.Sprintf("The failure timeout is %v.\n", d) {
				err = fmt.Errorf("the change is not complete on %s: %s", host, out)
			}
			return err
		})
	}
}
