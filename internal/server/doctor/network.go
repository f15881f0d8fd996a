package doctor

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"trine/internal/admin/health"
	"trine/internal/node"
)

const ofNetwork = "network"

// peerAddresses adds the cluster addresses of the other nodes to known, which may lack nodes that joined later.
func (e *examination) peerAddresses(known map[int]string, nodes []health.NodeHealth) {
	for i := range nodes {
		n := &nodes[i]
		id, address := int(n.Node.Node), n.Addresses[node.LinkAddress]
		if _, configured := e.Peers[id]; !configured && !n.Self && n.State != "removed" && address != "" {
			known[id] = address
		}
	}
}

// largePackets tests whether the paths to the given nodes carry large packets. It uses connections of its own, so it
// finds a fault before the cluster's traffic does.
func (e *examination) largePackets(addresses map[int]string) {
	ids := slices.Sorted(maps.Keys(addresses))
	results := make([]error, len(ids))
	var checks sync.WaitGroup
	for i, id := range ids {
		checks.Go(func() { results[i] = node.CheckPath(e.ctx, addresses[id]) })
	}
	checks.Wait()
	for i, id := range ids {
		switch err := results[i]; {
		case err == nil:
			e.ok(ofNetwork, "large packets reach node %d and return", id)
		case errors.Is(err, node.ErrLargePacketsLost):
			e.problem(ofNetwork, "set the MTU of both hosts to the smallest MTU on the path, and allow ICMP in firewalls",
				"large packets are lost between this host and node %d at %s, although small packets arrive", id, addresses[id])
		default:
			e.warn(ofNetwork, "make sure that the node is running, and check the firewall",
				"failed to test large packets to node %d at %s: %v", id, addresses[id], err)
		}
	}
}
