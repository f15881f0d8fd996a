package launch

import (
	"os"
	"strings"
)

// TestLoopsVariable is the environment variable with which tests vary the number of event loops within a cluster.
// It contains comma-separated numbers: the first is for node 1, the second for node 2, and so on in rotation.
const TestLoopsVariable = "TRINE_TEST_LOOPS_BY_NODE"

// TestLoops returns the entries of Process.Env that apply TestLoopsVariable to a node. It returns nil if the variable
// is not set. An explicit TRINE_EVENT_LOOPS or --event-loops takes precedence.
func TestLoops(node int) []string {
	list := os.Getenv(TestLoopsVariable)
	if list == "" || os.Getenv("TRINE_EVENT_LOOPS") != "" {
		return nil
	}
	counts := strings.Split(list, ",")
	return []string{"TRINE_EVENT_LOOPS=" + counts[max(node-1, 0)%len(counts)]}
}
