//go:build full

package faults

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

// TestAQuorumQueueGoesOnWithOneCopy: of four nodes two are lost for good, which had two of a queue's three copies.
func TestAQuorumQueueGoesOnWithOneCopy(t *testing.T) {
	c := dev(t, 4)
	if _, err := channel(t, c.Hosts[0]).QueueDeclare("orders", true, false, false, false,
		amqp.Table{"x-queue-type": "quorum"}); err != nil {
		t.Fatal(err)
	}
	const name = "amqp/q/%2F/orders"
	var voters, others []int
	c.Until(t, 1, func(s *nodes.Status) error {
		voters, others = nil, nil
		for _, n := range s.Nodes {
			if n.Voter {
				voters = append(voters, n.Node)
			} else {
				others = append(others, n.Node)
			}
		}
		if len(voters) != 3 || len(others) != 1 {
			return fmt.Errorf("nodes %v vote in the catalog, %v do not", voters, others)
		}
		return nil
	})
	left, beside, lost := voters[0], voters[1], []int{voters[2], others[0]}
	slices.Sort(lost)
	host := c.Hosts[beside-1]
	to := fmt.Sprintf("%d,%d,%d", left, lost[0], lost[1])
	if out, err := nodes.Trine("stream", "move", name, "--to", to, "--http", host+":15672"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c.Until(t, left, func(s *nodes.Status) error {
		for _, st := range s.Streams {
			var inSync []int
			for _, m := range st.Members {
				if m.InSync {
					inSync = append(inSync, m.Node)
				}
			}
			if st.Name == name && st.Leader == left && len(st.Members) == 3 && len(inSync) == 3 && !slices.Contains(inSync, beside) {
				return nil
			}
		}
		return fmt.Errorf("the move is not complete: %+v", s.Streams)
	})
	publish(t, host, "orders", lines(0, 100))
	elect := func(says string, args ...string) {
		t.Helper()
		args = append([]string{"stream", "elect", name, "--http", host + ":15672"}, args...)
		if out, _ := nodes.Trine(args...); !strings.Contains(out, says) {
			t.Fatalf("trine %s says %s, not %q", strings.Join(args, " "), out, says)
		}
	}
	elect("is already the leader", "--force", "--yes")
	for _, n := range lost {
		c.Do(t, "kill", n)
		if err := os.RemoveAll(c.Node(n)); err != nil {
			t.Fatal(err)
		}
	}
	c.Until(t, beside, func(s *nodes.Status) error {
		for _, n := range s.Nodes {
			if n.Alive && slices.Contains(lost, n.Node) {
				return fmt.Errorf("node %d is not held dead", n.Node)
			}
		}
		return nil
	})
	elect(fmt.Sprintf("nodes %v may come back", lost), "--yes")
	elect("all confirmed messages below offset 100", "--force", "--dry-run")
	elect("confirm with --yes", "--force")
	elect("majority", "--force", "--yes")
	publish(t, host, "orders", lines(100, 1))
	same(t, "orders", peek(t, host, "orders", 101), lines(0, 101))
	for _, n := range lost {
		c.Do(t, "start", n)
	}
	c.Until(t, beside, func(s *nodes.Status) error {
		if st := s.Streams[0]; st.InSync != 3 || st.Changing || st.Mode != "majority" {
			return fmt.Errorf("%+v", st)
		}
		return nil
	})
	c.Do(t, "kill", left)
	same(t, "orders", peek(t, host, "orders", 101), lines(0, 101))
}
