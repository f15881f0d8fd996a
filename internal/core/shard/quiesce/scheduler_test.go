package quiesce_test

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/quiesce"
	"trine/internal/core/shard/shardtest"
)

var equal = shardtest.Equal

func TestAwakeReplicasTakeTurnsButThePriorityDoesNot(t *testing.T) {
	n := shardtest.NewNode(t, 1)
	s, ticks, flushes := quiesce.Scheduler{Loop: n.Loop}, map[core.StreamID]int{}, 0
	all := make([]quiesce.Replica, 502)
	for i := range all {
		all[i].Replica = new(n.Group.Open(core.StreamID(i), nil, false))
		s.Wake(&all[i])
		s.Wake(&all[i])
	}
	all[1].Drop()
	tick := func(r *local.Replica) bool { ticks[r.ID]++; return r.ID != 2 }
	for range 5 {
		s.Tick(200, &all[0], tick, func() { flushes++ })
	}
	equal(t, "priority, dropped, idle, and flushes", fmt.Sprint(ticks[0], ticks[1], ticks[2], flushes), "5 0 1 5")
	for id := range core.StreamID(499) {
		equal(t, "ticks in five heartbeats", ticks[3+id], 2)
	}
}

func TestIdleReplicaWakesAtTheEarliestTime(t *testing.T) {
	n := shardtest.NewNode(t, 1)
	s, r, now := quiesce.Scheduler{Loop: n.Loop}, &quiesce.Replica{Replica: n.Meta.Replica}, n.Loop.Now.Mono
	equal(t, "due", []bool{s.WakeAt(r, 0), s.WakeAt(r, now), s.WakeAt(r, now+3), s.WakeAt(r, now+2)}, "[false true false false]")
	var ticked []core.Time
	for range 4 {
		n.Advance(1)
		s.Tick(1, r, func(*local.Replica) bool { ticked = append(ticked, r.Now()-now); return false }, nil)
	}
	equal(t, "ticked after", ticked, []core.Time{2})
}

func TestLeaderAnnouncesItsCommitIndexOnceItIsIdle(t *testing.T) {
	n := shardtest.NewNode(t, 2)
	base, s := n.Leader(core.Definition{Policy: core.Mirror(2, core.FlushEach)}, 1, 2), quiesce.Scheduler{Loop: n.Loop}
	r := &quiesce.Replica{Replica: base.Base()}
	after := func(ms core.Time) []string {
		n.Advance(ms * core.Millisecond)
		return base.Log.Calls()
	}
	s.Active(r, 1)
	after(5)
	s.Active(r, 2)
	equal(t, "while busy", after(14), "[]")
	equal(t, "idle, and marked", []any{after(1), n.Marked()}, "[[Announce] true]")
	s.Active(r, 3)
	equal(t, "within the interval", after(49), "[]")
	equal(t, "after it", after(1), "[Announce]")
	s.Active(r, 3)
	equal(t, "without a new commit", after(100), "[]")
	s.Active(r, 4)
	r.StepDown()
	equal(t, "after stepping down", after(100), "[]")
	n.Metadata.Elect()
	for _, other := range []*shardtest.Replica{base, n.Metadata, n.Leader(core.Definition{Policy: core.Single(core.FlushEach)}, 1)} {
		s.Active(&quiesce.Replica{Replica: other.Base()}, 9)
		_, pending := n.Loop.Timers.Next()
		equal(t, "timer of a follower, the metadata or a sole replica", pending, false)
	}
}

func TestAnnouncementsAboveTheBudgetFollowInLaterSteps(t *testing.T) {
	n := shardtest.NewNode(t, 2)
	n.Loop.SetBudget(4, nil) // for two announcements
	s := quiesce.Scheduler{Loop: n.Loop}
	var leaders []*shardtest.Replica
	for range 5 {
		leader := n.Leader(core.Definition{Policy: core.Mirror(2, core.FlushEach)}, 1, 2)
		s.Active(&quiesce.Replica{Replica: leader.Base()}, 1)
		leaders = append(leaders, leader)
	}
	for _, want := range [][]int{{0, 1}, {2, 3}, {4}, nil} {
		n.Advance(10 * core.Millisecond)
		var announced []int
		for i, leader := range leaders {
			if len(leader.Log.Calls()) > 0 {
				announced = append(announced, i)
			}
		}
		equal(t, "leaders that announced in this step", announced, want)
	}
}

func TestTicksAboveTheBudgetFollowInLaterStepsAndEachHappensOnce(t *testing.T) {
	n := shardtest.NewNode(t, 1)
	n.Loop.SetBudget(8, nil) // for two ticks
	s, all, order := quiesce.Scheduler{Loop: n.Loop, Control: n.Loop}, make([]quiesce.Replica, 7), ""
	for i := range all {
		all[i].Replica = new(n.Group.Open(core.StreamID(i), nil, false))
		s.Wake(&all[i])
	}
	heartbeat := func() {
		n.Loop.Begin(n.Loop.Now, n.Loop.Out)
		s.Tick(100, &all[4], func(r *local.Replica) bool { order += fmt.Sprint(uint64(r.ID)); return r.ID != 1 }, nil)
	}
	heartbeat()
	equal(t, "first step", order, "014")
	n.Advance(core.Millisecond / 4)
	equal(t, "second step", order, "01423")
	n.Advance(core.Second)
	equal(t, "whole round", order, "0142356")
	heartbeat()
	heartbeat() // it replaces the unfinished round
	order = ""
	n.Advance(core.Millisecond / 4)
	n.Loop.Begin(n.Loop.Now, n.Loop.Out)
	equal(t, "ticks in the next step", len(order) <= 2, true)
}
