package jobs

import (
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
)

func TestNodeLeavesAJobToThePreferredNodeFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := []core.NodeInfo{{Peer: core.Peer{Node: 1}, Alive: true, Self: true}, {Peer: core.Peer{Node: 2}, Alive: true}}
		u := Unclaimed{}
		if !u.Due("own", true, 1, nodes) || u.Due("other", true, 2, nodes) {
			t.Fatal("a job must be due immediately on its preferred node, and only there")
		}
		time.Sleep(claimStep)
		if !u.Due("other", true, 2, nodes) {
			t.Error("the job is not due after the preferred node's turn")
		}
		if u.Due("other", false, 2, nodes) || u.Due("other", true, 2, nodes) {
			t.Error("the wait did not start again after the job was claimed")
		}
	})
}
