package peers_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/shard/step"
)

func TestEachChangeOfTheClusterTimeIsLoggedOnce(t *testing.T) {
	const (
		info, warning = 0, 4
		doubted       = "cluster time is in doubt; retention by age is postponed"
	)
	n := shardtest.NewNode(t, 2)
	machine := n.Loop.Now
	// update returns the log entries after a heartbeat of a peer whose system clock is ahead of this node's.
	update := func(ahead core.Stamp) []step.Note {
		n.Loop.SetNow(machine)
		n.Peers.ObserveClock(n.Peers.Get(2), &core.Beat{Sent: machine.Mono, Wall: machine.Wall + ahead})
		n.Peers.UpdateClock(machine)
		return n.Take().Log
	}
	note := func(level int, text string, args ...any) step.Note {
		return step.Note{Level: level, Text: text, Args: args}
	}
	differs := func(node core.NodeID) step.Note {
		return note(warning, "system clock differs from the cluster time; check the node's time synchronization", "node", node, "offset_ms", 2000)
	}
	agrees := func(node core.NodeID) step.Note {
		return note(info, "system clock agrees with the cluster time again", "node", node)
	}
	trusted := note(info, "cluster time is no longer in doubt")

	equal(t, "dispute", update(2000), []step.Note{note(warning, doubted, "reason", "disputed"), differs(2)})
	equal(t, "same dispute", update(2000), []step.Note{})
	equal(t, "agreement", update(0), []step.Note{trusted, agrees(2)})
	machine.Wall += 2000
	equal(t, "small jump", update(0), []step.Note{note(info, "cluster time stepped", "step_ms", 2000)})
	machine.Wall += 200_000
	equal(t, "large jump", update(0), []step.Note{note(info, "cluster time stepped", "step_ms", 200_000),
		note(warning, doubted, "reason", "downtime", "accepted_in_s", 3600)})
	machine.Mono += core.Hour
	machine.Wall += 3_600_000
	equal(t, "an hour later", update(0), []step.Note{trusted})
}
