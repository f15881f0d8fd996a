package sim

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/pace"
	"trine/internal/core/shard"
)

// This file is the counterpart of node/stall.go: byte counts, resets of stalled links, and probes after them.

// probeRetry is the time from a failed probe to the next handshake.
const probeRetry = core.Second

// Keys of Report.Fired.
const (
	linkStalled = "stalled link closed"
	probeFailed = "probe failed"
)

// stallState is what the nodes at the ends of a wire know about its progress.
type stallState struct {
	counts         [2][1 + pace.BulkMax]byteCount // by direction and connection
	needsProbe     bool
	suspendedUntil core.Time
	firstBlocked   core.Time // when a fault first blocked a packet; 0: never
}

// byteCount counts the bytes of one direction of a connection.
type byteCount struct {
	written, delivered uint64
	read               uint64 // includes a part of the next parcel

	packets, retransmitted uint64
}

func (l *wire) count(p *parcel) *byteCount { return &l.counts[l.direction(p.from)][p.connection] }

// bytesRead returns how many bytes of a connection have arrived.
func (l *wire) bytesRead(from *Node, connection int) uint64 {
	dir := l.direction(from)
	n, c := &l.counts[dir][connection], &l.paths[dir].connections[connection]
	n.read = max(n.read, n.delivered)
	if !c.blocked && !l.cut(from) && (connection > 0 && l.late > 0 || connection == 0 && l.slow > 0) {
		n.read = n.written // these delays stand for other data on the connection, which keeps arriving
	}
	if len(c.queue) > 0 && c.queue[0].seq == c.delivered+1 && !l.cut(from) {
		n.read = max(n.read, n.delivered+uint64(len(c.queue[0].data)-c.queue[0].unsent))
	}
	return n.read
}

// measureNetwork returns the byte counts of the node's links.
func (n *Node) measureNetwork() *core.NetworkStats {
	stats := &n.monitor.network
	stats.Links = stats.Links[:0]
	for _, o := range n.w.Nodes {
		if o == n || !n.w.wire(n.ID, o.ID).up {
			continue
		}
		l := n.w.wire(n.ID, o.ID)
		stats.Links = slices.Grow(stats.Links, 1)[:len(stats.Links)+1]
		k := &stats.Links[len(stats.Links)-1]
		k.Node, k.Connections = o.ID, k.Connections[:0]
		for i := range 1 + l.bulk {
			out := &l.counts[l.direction(n)][i]
			k.Connections = append(k.Connections, core.ConnectionStats{Written: out.written, Read: l.bytesRead(o, i), Reading: true,
				Packets: out.packets, Retransmitted: out.retransmitted, Acknowledged: l.bytesRead(n, i)})
		}
	}
	return stats
}

// resetLinks carries out Turn.Resets.
func (n *Node) resetLinks(resets []core.LinkReset) {
	for _, r := range resets {
		l := n.w.wire(n.ID, r.Node)
		l.needsProbe, l.suspendedUntil = true, max(l.suspendedUntil, n.w.now+r.Pause)
		n.w.Fired[linkStalled]++
		n.w.stallResets = append(n.w.stallResets, n.w.now)
		l.end(linkStalled)
	}
}

// failsProbe reports whether a handshake would end with a failed probe. If so, it schedules the next attempt.
func (l *wire) failsProbe(from *Node) bool {
	if !l.needsProbe {
		return false
	}
	if l.w.now >= l.suspendedUntil && l.paths[0].carriesProbes() && l.paths[1].carriesProbes() {
		return false
	}
	l.w.Fired[probeFailed]++
	for _, n := range []*Node{l.a, l.b} {
		n.push(shard.Event{Kind: shard.ProbeFailed, Peer: core.Peer{Node: l.other(n).ID}})
	}
	from.redial(l, probeRetry)
	return true
}

func (f *pathFaults) carriesProbes() bool {
	return (f.largest == 0 || f.largest >= core.ProbeBytes) && !slices.Contains(f.stalled[:], true)
}
