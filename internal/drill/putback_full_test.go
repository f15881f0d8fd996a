//go:build full

package drill

import (
	"testing"
)

// TestAnOlderCopyOfARunningNodesDataIsFilledAgain although the node has not started again since.
func TestAnOlderCopyOfARunningNodesDataIsFilledAgain(t *testing.T) {
	putsBack(t, true)
}
