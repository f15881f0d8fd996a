package health

import (
	"fmt"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/util/english"
)

// SelfReport is what a node last reported about its disk and its connections.
type SelfReport struct {
	Disk             string        `json:"disk"` // healthy, slow, full or stalled
	DiskSince        core.Stamp    `json:"disk_since,omitempty"`
	FlushMs          *int64        `json:"flush_ms,omitempty"`           // of the last flush, while the disk is not healthy
	FlushPendingMs   *int64        `json:"flush_pending_ms,omitempty"`   // age of the oldest unfinished one, likewise
	Bottleneck       string        `json:"bottleneck,omitempty"`         // disk, network or cpu, while replicated writes are late on it
	WriteMs          int64         `json:"write_ms,omitempty"`           // how long they take, likewise
	Slow             bool          `json:"slow,omitempty"`               // that is much longer than on most nodes, and not because of its load
	Unreachable      []core.NodeID `json:"unreachable,omitempty"`        // running nodes with which it lacks two-way contact
	LargePacketsLost []core.NodeID `json:"large_packets_lost,omitempty"` // nodes whose link is down for that reason
	Isolated         bool          `json:"isolated,omitempty"`
	Demoted          bool          `json:"demoted,omitempty"` // it transfers its leaderships and stays out of in-sync sets
	ProbationEnds    core.Stamp    `json:"probation_ends,omitempty"`
	LeadershipsMoved int           `json:"leaderships_moved,omitempty"`
}

// selfReport returns nil if the node has not reported lately.
func selfReport(h *core.Health) *SelfReport {
	if !h.Reported {
		return nil
	}
	r := &SelfReport{Disk: h.Disk.String(), DiskSince: h.DiskSince, Unreachable: h.Unreachable, Isolated: h.Isolated,
		Demoted: h.Demoted, ProbationEnds: h.ProbationEnds, LeadershipsMoved: h.Moved, LargePacketsLost: h.LargePacketsLost}
	if h.Pace.Bottleneck != core.NoResource {
		r.Bottleneck, r.WriteMs, r.Slow = h.Pace.Bottleneck.String(), int64(h.Pace.Time/core.Millisecond), h.Pace.Slow
	}
	if h.Disk != core.DiskHealthy { // the measurements of a healthy node are not kept up to date
		flush, pending := int64(h.Stats.Latency/core.Millisecond), int64(h.Stats.Pending/core.Millisecond)
		r.FlushMs, r.FlushPendingMs = &flush, &pending
	}
	return r
}

// Cause is a fault of a node that is still running.
type Cause struct {
	Node core.NodeID `json:"node"`
	Kind string      `json:"kind"`
	Peer core.NodeID `json:"peer,omitempty"` // the other end of a link that is at fault
	Text string      `json:"text"`           // node 2: disk stalled for 14 s; 31 leaderships transferred

	// Zone and PeerZone are set if the cause stands for all links between two zones. Node and Peer are one of them.
	Zone     string `json:"zone,omitempty"`
	PeerZone string `json:"peer_zone,omitempty"`

	remedy string // if it does not follow from the kind
}

// The kinds of Cause.
const (
	causeStalled     = "disk_stalled"
	causeFull        = "disk_full"
	causeSlow        = "disk_slow"
	causeNetworkSlow = "network_slow"
	causeCPUSlow     = "cpu_slow"
	causeIsolated    = "isolated"
	causeUnreachable = "unreachable"
	causePacketLoss  = "large_packets_lost"
	causeClock       = "clock_wrong"
	causeProbation   = "probation" // the only one that is no degradation by itself
)

var causeKinds = []string{causeStalled, causeFull, causeSlow, causeNetworkSlow, causeCPUSlow, causeIsolated, causeUnreachable, causePacketLoss,
	causeClock, causeProbation}

// causesOf returns the faults that the nodes report about themselves.
func causesOf(nodes []core.NodeInfo, now time.Time) []Cause {
	all := []Cause{}
	for i := range nodes {
		if n := &nodes[i]; n.Health.Reported && (n.Alive || n.Self) {
			all = append(all, ownCauses(n, now)...)
		}
	}
	return slices.Concat(all, lossyLinks(nodes), brokenLinks(nodes), wrongClocks(nodes))
}

// lossyLinks returns the links that lose large packets, once each. One end may have been declared failed because of
// them, so a report from either end is enough.
func lossyLinks(nodes []core.NodeInfo) (all []Cause) {
	for i := range nodes {
		for k := range nodes {
			a, b := &nodes[i], &nodes[k]
			lossy := slices.Contains(a.Health.LargePacketsLost, b.Node) || slices.Contains(b.Health.LargePacketsLost, a.Node)
			if lossy && a.Node < b.Node && !a.Removed && !b.Removed {
				all = append(all, Cause{Node: a.Node, Kind: causePacketLoss, Peer: b.Node,
					Text: fmt.Sprintf("large packets are lost between nodes %d and %d", a.Node, b.Node)})
			}
		}
	}
	return all
}

// losesLargePackets reports whether causes name that fault for the link between two nodes.
func losesLargePackets(causes []Cause, a, b core.NodeID) bool {
	return slices.ContainsFunc(causes, func(c Cause) bool { return c.Kind == causePacketLoss && c.Node == min(a, b) && c.Peer == max(a, b) })
}

// ownCauses returns the faults that concern one node alone.
func ownCauses(n *core.NodeInfo, now time.Time) (all []Cause) {
	h := &n.Health
	add := func(kind, format string, args ...any) {
		all = append(all, Cause{Node: n.Node, Kind: kind, Text: fmt.Sprintf("node %d: ", n.Node) + fmt.Sprintf(format, args...)})
	}
	age := duration(h.Stats.Pending) // a lower bound that does not depend on the node's clock
	if h.DiskSince > 0 {
		age = max(age, now.Sub(time.UnixMilli(int64(h.DiskSince))))
	}
	switch h.Disk {
	case core.DiskStalled:
		add(causeStalled, "disk stalled for %s", Lasting(age))
	case core.DiskFull:
		add(causeFull, "disk full for %s", Lasting(age))
	case core.DiskSlow:
		add(causeSlow, "disk slow for %s%s", Lasting(age), slowness(h))
	case core.DiskHealthy:
	}
	switch slowFor := Lasting(max(0, now.Sub(time.UnixMilli(int64(h.Pace.Since))))); {
	case h.SlowBy(core.NetworkResource):
		add(causeNetworkSlow, "network slow for %s%s", slowFor, slowness(h))
	case h.SlowBy(core.CPUResource):
		add(causeCPUSlow, "short of CPU time for %s%s", slowFor, slowness(h))
	}
	if h.Isolated {
		add(causeIsolated, "isolated from the majority of the metadata voters")
	}
	if ends := time.UnixMilli(int64(h.ProbationEnds)); len(all) == 0 && len(h.Unreachable) == 0 && h.ProbationEnds > 0 {
		add(causeProbation, "recovered, but other nodes are preferred as leaders for another %s (until %s)", Lasting(max(0, ends.Sub(now))),
			ends.UTC().Format("15:04:05 UTC"))
	}
	if len(all) > 0 && h.Moved != 0 {
		all[0].Text += "; " + english.Count(h.Moved, "leadership") + " transferred"
	}
	return all
}

// brokenLinks returns the pairs of running nodes that lack two-way contact, in each direction that is not known
// to work. Packet loss in one direction soon stalls a TCP connection in both, so usually both are listed.
func brokenLinks(nodes []core.NodeInfo) (all []Cause) {
	hears := func(n, peer *core.NodeInfo) bool {
		return n.Health.Reported && !slices.Contains(n.Health.Unheard, peer.Node)
	}
	for i := range nodes {
		for k := range nodes {
			from, to := &nodes[i], &nodes[k]
			reports := slices.Contains(from.Health.Unreachable, to.Node)
			if !from.Alive || !to.Alive || !reports && !slices.Contains(to.Health.Unreachable, from.Node) {
				continue
			}
			if !hears(to, from) || reports && hears(from, to) {
				all = append(all, Cause{Node: from.Node, Kind: causeUnreachable, Peer: to.Node,
					Text: fmt.Sprintf("node %d cannot reach node %d", from.Node, to.Node)})
			}
		}
	}
	return all
}

// causesAt returns the causes that involve a node.
func causesAt(all []Cause, n core.NodeID) (own []Cause) {
	for _, c := range all {
		if c.Node == n || c.Peer == n {
			own = append(own, c)
		}
	}
	return own
}

// Remedy returns what an operator does about a cause, or "" if nothing.
func (c *Cause) Remedy() string {
	switch c.Kind {
	case causeStalled:
		return fmt.Sprintf("check or replace the disk of node %d", c.Node)
	case causeSlow:
		return fmt.Sprintf("check the throughput limit of the disk of node %d, or replace the disk", c.Node)
	case causeNetworkSlow:
		return fmt.Sprintf("check the bandwidth and the packet loss of the network of node %d", c.Node)
	case causeCPUSlow:
		return fmt.Sprintf("check the CPU limit of node %d, and the other processes on its machine", c.Node)
	case causeFull:
		return fmt.Sprintf("free up disk space on node %d", c.Node)
	case causeIsolated:
		return fmt.Sprintf("check the network between node %d and the other nodes", c.Node)
	case causePacketLoss:
		return fmt.Sprintf("check the MTU of the network between nodes %d and %d", c.Node, c.Peer)
	case causeUnreachable:
		if c.Zone != "" {
			return fmt.Sprintf("check the network between zones %s and %s", c.Zone, c.PeerZone)
		}
		return fmt.Sprintf("check the network between nodes %d and %d", min(c.Node, c.Peer), max(c.Node, c.Peer))
	}
	return c.remedy
}

func duration(t core.Time) time.Duration { return time.Duration(t/core.Millisecond) * time.Millisecond }

// Lasting formats a duration in its largest unit.
func Lasting(d time.Duration) string {
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", d/time.Hour)
	}
	return fmt.Sprintf("%d days", d/(24*time.Hour))
}

func latency(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf("%d ms", d.Milliseconds())
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}
