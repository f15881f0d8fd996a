package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/util/english"
)

// addReason records one thing that is wrong, unless count is 0, and worsens the verdict.
func (h *Report) addReason(verdict, kind string, count int, format string, args ...any) {
	if count == 0 {
		return
	}
	h.Reasons = append(h.Reasons, Reason{kind, count, fmt.Sprintf(format, args...)})
	if h.Verdict != Critical {
		h.Verdict = verdict
	}
}

// reasons lists what is wrong, the worst first.
func (h *Report) reasons(l *looks) {
	switch {
	case !l.o.Majority():
		h.addReason(Critical, "no_majority", 1, "node %d cannot reach a majority of the metadata voters", h.self())
	case l.o.Metadata().Stalled:
		h.addReason(Critical, "metadata_stalled", 1, "the metadata leader, node %d, cannot commit changes", l.o.Metadata().Leader)
	case !l.o.MetadataCommits(nil):
		h.addReason(Critical, "metadata_stalled", 1, "too few metadata voters can write to their disks and reach each other")
	}
	verdict := Degraded
	if l.broken {
		verdict = Critical
	}
	// Clients also depend on internal queues and topics, such as those with the offsets of consumer groups.
	down, readOnly := cmp.Or(h.Counts.Down, l.internal.Down), cmp.Or(h.Counts.ReadOnly, l.internal.ReadOnly)
	h.addReason(verdict, "down", down, "%s", h.whyDown(l))
	h.addReason(Degraded, "leader_unreachable", cmp.Or(h.Counts.Unreachable, l.internal.Unreachable),
		"node %d cannot reach their leaders, which have not been declared failed", h.self())
	for _, c := range h.Causes {
		h.addReason(Degraded, c.Kind, one(c.Kind != causeProbation), "%s", c.Text)
	}
	if stalled := h.stalls.nodes(); len(stalled) > 0 {
		h.addReason(Degraded, "no_progress", h.stalls.replicas, "replicas on %s make no progress", english.Nodes(stalled))
	}
	if h.outOfSpace > 0 {
		h.addReason(Degraded, "read_only", readOnly, "disks are full, or too few replicas are in sync")
	} else {
		h.addReason(Degraded, "read_only", readOnly, "too few replicas are in sync")
	}
	for _, kind := range []string{"dead", "silent"} {
		if ns := h.away(kind); len(ns) > 0 {
			text := nodesAre(ns, StateLabel(kind))
			if kind == "dead" {
				text = l.absent(ns)
			}
			h.addReason(Degraded, kind, len(ns), "%s", text)
		}
	}
	until := "until the other replicas are in sync"
	if away := h.away("dead", "silent"); len(away) > 0 {
		until = "while " + l.absent(away)
	}
	h.addReason(Degraded, "one_copy", h.lone, "new messages are stored on only one replica %s", until)
	h.addReason(Degraded, "one_zone", h.oneZone, "their in-sync replicas are all in one zone")
	h.addReason(Degraded, "at_risk", cmp.Or(h.Counts.AtRisk, l.internal.AtRisk), "another node failure would make them unavailable")
	h.addReason(Degraded, "unknown", h.unknown, "their leaders or other nodes did not report their status")
	h.addReason(Degraded, "no_vote", len(h.pendingVoters)+h.pendingVotes, "a new node or witness is not a voter yet")
	behind, short := 0, 0
	for i := range h.Nodes {
		behind, short = behind+h.Nodes[i].Behind, short+one(h.Nodes[i].DiskShort)
	}
	h.addReason(Degraded, "behind", behind, "replicas are catching up")
	if lagging := l.o.Metadata().Lagging; len(lagging) > 0 {
		h.addReason(Degraded, "metadata_behind", len(lagging), "%s", metadataLagsOn(lagging))
	}
	h.addReason(Degraded, "damaged", h.damaged, "some stored data is corrupt or missing")
	h.addReason(Degraded, "disk_short", short, "nodes with low disk space reject new messages")
	if low := h.lowOnMemory(); len(low) > 0 {
		h.addReason(Degraded, "memory_short", len(low), "%s, so the largest backlogs and producer tables cannot grow", nodesAre(low, "low on memory"))
	}
}

// whyDown names what the queues and topics that are down wait for.
func (h *Report) whyDown(l *looks) string {
	var away, unreachable, sick, replaced []core.NodeID
	for i := range h.Nodes {
		switch n := &h.Nodes[i]; {
		case !l.awaited[n.Node.Node]:
		case !n.Alive && len(n.Causes) > 0: // it runs
			unreachable = append(unreachable, n.Node.Node)
		case !n.Alive:
			away = append(away, n.Node.Node)
		case l.replaced[n.Node.Node]:
			replaced = append(replaced, n.Node.Node)
		case n.Health != nil && (n.Health.Disk == core.DiskStalled.String() || n.Health.Disk == core.DiskFull.String()):
			sick = append(sick, n.Node.Node)
		}
	}
	var why []string
	if len(away) > 0 {
		why = append(why, l.absent(away))
	}
	if len(unreachable) > 0 {
		why = append(why, nodesAre(unreachable, "unreachable"))
	}
	if len(sick) > 0 {
		why = append(why, english.Nodes(sick)+" cannot write to disk")
	}
	if len(replaced) > 0 {
		why = append(why, "replicas were lost when a disk was replaced on "+english.Nodes(replaced))
	}
	if len(h.stalls.leaders) > 0 {
		why = append(why, "leaders on "+english.Nodes(h.stalls.leaders)+" cannot commit writes")
	}
	if len(why) == 0 {
		return "they have no leader"
	}
	return strings.Join(why, ", ")
}

// missingVoters returns how many metadata voters have to come back for a majority. It counts on those that
// the asked node hears, also if they report isolation: that ends when enough others are back.
func missingVoters(nodes []core.NodeInfo) int {
	voters, heard := 0, 0
	for i := range nodes {
		voters, heard = voters+one(nodes[i].Voter), heard+one(nodes[i].Voter && nodes[i].Reachable())
	}
	return max(0, voters/2+1-heard)
}

// steps lists what to do next. nodes are in the order of h.Nodes.
func (h *Report) steps(nodes []core.NodeInfo, streams []*core.Stream) {
	add := func(step string) {
		if step != "" && !slices.Contains(h.Next, step) {
			h.Next = append(h.Next, step)
		}
	}
	var down, paused []core.NodeID
	allGone := true // all of them refuse connections, so the network works
	for i := range h.Nodes {
		switch n := &h.Nodes[i]; {
		case n.State != "dead" && n.State != "silent", len(n.Causes) > 0: // with a cause, it runs
		case n.NotResponding:
			paused, allGone = append(paused, n.Node.Node), false
		default:
			down, allGone = append(down, n.Node.Node), allGone && nodes[i].Gone
		}
	}
	needs, isolated := missingVoters(nodes), false
	for i := range h.Causes {
		// Nodes whose peers have died report isolation too, so that remedy follows the one for the peers.
		if c := &h.Causes[i]; c.Kind == causeIsolated && needs > 0 && len(down)+len(paused) > 0 {
			isolated = true
		} else if c.Kind != causeUnreachable || !losesLargePackets(h.Causes, c.Node, c.Peer) {
			add(c.Remedy())
		}
	}
	if len(down) > 0 {
		step := "restart " + english.Nodes(down)
		if needs > 0 && needs < len(down) {
			step += fmt.Sprintf(" (quorum requires %d of them)", needs)
		}
		if add(step); needs > 0 {
			add("if they are lost permanently, see trine node recover --help")
		}
	}
	if len(paused) > 0 {
		add(fmt.Sprintf("wait up to %d s for %s to respond again, because a restart would close the connections of %s clients",
			core.SuspensionLimit/core.Second, english.Nodes(paused), english.Plural(len(paused), "its", "their")))
	}
	if isolated && !allGone {
		add("if they are running, " + (&Cause{Node: h.self(), Kind: causeIsolated}).Remedy())
	}
	var short []core.NodeID
	for i := range h.Nodes {
		if n := &h.Nodes[i]; n.DiskShort {
			short = append(short, n.Node.Node)
			add((&Cause{Node: n.Node.Node, Kind: causeFull}).Remedy())
		}
	}
	add(h.memoryRemedy(nodes, streams))
	for i := range h.Nodes {
		add(h.Nodes[i].rebuildRemedy())
	}
	for _, step := range h.stalls.remedies(h.Causes, short) {
		add(step)
	}
	if h.Counts.ReadOnly > 0 && slices.ContainsFunc(streams, func(st *core.Stream) bool { return st.Policy.MinInSync > len(nodes) }) {
		add("add nodes, or lower min.insync.replicas where it exceeds the number of nodes")
	}
	if len(h.Next) == 0 && h.unknown > 0 && len(h.Unanswered) > 0 {
		add("retry, or run trine status on " + english.Nodes(h.Unanswered))
	}
	if h.Counts.Damaged > 0 {
		add(stepRepair)
	}
	if len(h.Next) == 0 && h.Verdict != OK {
		add(stepCatchUp)
	}
}

const (
	stepCatchUp = "wait for all replicas to catch up"
	stepRepair  = "wait until the corrupt replicas are repaired from other replicas; without one, restore a backup"
)
