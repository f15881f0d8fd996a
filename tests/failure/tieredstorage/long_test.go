//go:build full

package tieredstorage

import "testing"

// Twelve kills combine each interruption with a committed and an aborted transaction.
func TestManyKilledLeadersLeaveOneChainOfObjects(t *testing.T) { killLeaders(t, 12) }
