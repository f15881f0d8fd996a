package server

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/util/memory"
)

// observeOlderPeers tells the account of reachable nodes that do not send core.Lends.Starved. The cluster version cannot
// show that, because releases 0.11.0 and 0.12.0 have the same one.
func observeOlderPeers(account *memory.Account, nodes func() []core.NodeInfo) {
	account.ObserveOlderPeers(func() bool {
		return slices.ContainsFunc(nodes(), func(n core.NodeInfo) bool {
			var minor int
			_, err := fmt.Sscanf(n.Release, "0.%d", &minor)
			return !n.Self && n.Reachable() && err == nil && minor < 12
		})
	})
}
