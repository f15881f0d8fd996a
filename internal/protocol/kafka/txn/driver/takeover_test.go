package driver

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/txn"
)

// replicaCore is a node whose replicas have a fixed survey.
type replicaCore struct {
	front.Core
	log surveyedLog
}

type surveyedLog struct {
	front.Log
	survey core.Survey
}

func (c replicaCore) Log() front.Log { return c.log }

func (l surveyedLog) Survey(_ core.SurveyAsk, done func(core.Survey, error)) { done(l.survey, nil) }

func TestOnlyAnUpToDateLeaderOmitsTheMarkerOfAFencedPartition(t *testing.T) {
	for name, c := range map[string]struct {
		survey core.Survey
		want   int16
	}{
		"follower":   {core.Survey{Committed: 5, End: 5}, errcode.NotLeaderForPartition},
		"new leader": {core.Survey{Leads: true, Committed: 4, End: 5}, errcode.NotEnoughReplicas},
		"leader":     {core.Survey{Leads: true, Committed: 5, End: 5}, errcode.UnknownTopicOrPartition},
	} {
		d := &Desk{cfg: Config{Core: replicaCore{log: surveyedLog{survey: c.survey}}}}
		var got txn.Marked
		d.markReadOnly(&core.Stream{Definition: core.Definition{Role: core.RoleFenced}}, 7, func(m txn.Marked) { got = m })
		if got.Code != c.want {
			t.Errorf("%s: got code %d, want %d", name, got.Code, c.want)
		}
	}
}

// promoted leaves the coordinators paused, with these transactions open:
//
//	t/0    committed in version 2, and one that no coordinator knows
//	t/1    committed in version 1, after an earlier one with the same epoch
//	u/0    ongoing
//	other  one that no coordinator knows
func (n *nodes) promoted() []*core.Stream {
	n.open("v1", 0, "t/1")
	n.finish("v1", 0, false)
	pass(10 * time.Millisecond)
	n.ask("v1", &txn.Add{Producer: 100, Partitions: partitions("t/1")})
	n.produce("t/1", 100, 0)
	n.open("v2", 2, "t/0")
	n.open("ongoing", 2, "u/0")
	n.produce("t/0", 7, 3)
	n.produce("other", 7, 3)
	n.fail("append", "t/0", "t/1")
	n.finish("v1", 0, true)
	n.finish("v2", 2, true)
	n.leader.Pause(true)
	n.fail("")
	return []*core.Stream{n.stream("t/0"), n.stream("t/1"), n.stream("u/0"), n.stream("other"), n.stream("groups/0"), {ID: 999}}
}

func (n *nodes) allMarkers() string {
	return fmt.Sprint(n.markers("t/0"), n.markers("t/1"), n.markers("u/0"), n.markers("other"))
}

// Recover may ignore only a failure to read a partition's offsets. It must then keep what a later attempt needs.
func TestRecoverEndsCopiedTransactionsDespiteAFailure(t *testing.T) {
	for failing, reached := 0, true; reached && !t.Failed(); failing++ {
		run(t, fmt.Sprint("call ", failing), func(n *nodes) {
			streams, calls, tolerated := n.promoted(), 0, false
			n.b.Fail(func(string, string) error {
				if calls++; calls-1 != failing {
					return nil
				}
				tolerated = calls <= 5
				return errInjected
			})
			d := n.desk(n.b) // knows no markers
			d.Pause(true)
			err := d.Recover(n.ctx, streams, true)
			n.fail("")
			if reached = calls > failing; (err != nil) != (reached && !tolerated) {
				n.t.Fatalf("got %v after %d calls", err, calls)
			}
			if reached {
				n.equal(d.Recover(n.ctx, streams, true), nil)
			}
			n.equal(fmt.Sprint(slices.Sorted(slices.Values(n.markers("t/0"))), n.markers("t/1"), n.markers("u/0"), n.markers("other")),
				"[abort 7/3 commit 101/0] [abort 100/0 commit 100/0] [abort 102/0] [abort 7/3]")
			n.leader.Pause(false)
			n.equal(n.describe("v1")+n.describe("v2")+n.describe("ongoing"), "unknownunknownunknown")
		})
	}
}

func TestRecoverKeepsTheTransactionsOfItsOwnCluster(t *testing.T) {
	run(t, "", func(n *nodes) {
		n.equal(n.leader.Recover(n.ctx, n.promoted(), false), nil)
		n.equal(n.allMarkers(), "[abort 7/3] [abort 100/0] [] [abort 7/3]")
		n.leader.Pause(false)
		n.equal(n.describe("ongoing"), "Ongoing [{u 0}]")
	})
}

func TestRecoverAbortsTheTransactionAfterTheCommittedOne(t *testing.T) {
	for name, trimmed := range map[string]bool{"the marker follows the decision": false, "retention has removed an earlier marker": true} {
		run(t, name, func(n *nodes) {
			n.open("x", 0, "t/0", "t/1")
			pass(10 * time.Millisecond)
			n.fail("append", "t/1")
			n.finish("x", 0, true)
			n.leader.Pause(true)
			n.fail("")
			n.produce("t/0", 100, 0)
			want := "[commit 100/0 abort 100/0]"
			if trimmed {
				await(n, func(done func(error)) {
					n.b.Log().Trim(core.Trim{Stream: n.stream("t/0").ID, Before: 2}, func(_ core.Offset, err error) { done(err) })
				})
				want = "[commit 100/0]"
			}
			n.equal(n.leader.Recover(n.ctx, []*core.Stream{n.stream("t/0")}, true), nil)
			n.equal(n.markers("t/0"), want)
		})
	}
}

func TestRecoverWritesMarkersOnOtherNodes(t *testing.T) {
	run(t, "", func(n *nodes) {
		n.produce("other", 7, 0)
		n.produce("groups/0", 7, 0)
		n.alter("other", core.Alteration{At: []core.NodeID{2}})
		n.leader.Pause(true)
		n.leader.cfg.State = func(int32) *core.Stream { return nil } // the copy was interrupted
		n.equal(n.leader.Recover(n.ctx, []*core.Stream{n.stream("other"), n.stream("groups/0")}, true), nil)
		n.equal(fmt.Sprint(n.markers("other"), n.markers("groups/0"), n.groupMarkers), "[abort 7/0] [] [{7 0 false 0 {true -1 false} 0}]")
	})
}

func TestEachLimitsTheCallsInProgress(t *testing.T) {
	run(t, "", func(n *nodes) {
		ctx, cancel := context.WithCancel(n.ctx)
		waiting := make(chan func(int), 2*lookParts)
		go func() {
			synctest.Wait()
			(<-waiting)(0)
			synctest.Wait()
			cancel()
		}()
		_, err := each(ctx, 2*lookParts, func(_ int, done func(int)) { waiting <- done })
		n.equal(fmt.Sprint(len(waiting), err), fmt.Sprint(lookParts, context.Canceled))
	})
}

func TestReadOnlyPartitionWaitsOnlyForOpenRecords(t *testing.T) {
	for name, c := range map[string]struct {
		role core.Role
		open core.ProducerState
		want int16
	}{
		"open records":       {core.RoleFenced, core.ProducerState{Producer: 7, Open: 0}, errcode.NotEnoughReplicas},
		"ended records":      {core.RoleFenced, core.ProducerState{Producer: 7, Open: -1}, errcode.UnknownTopicOrPartition},
		"another producer":   {core.RoleFenced, core.ProducerState{Producer: 8, Open: 0}, errcode.UnknownTopicOrPartition},
		"a copied partition": {core.RoleFollowing, core.ProducerState{Producer: 7, Open: 0}, errcode.UnknownTopicOrPartition},
	} {
		d := &Desk{cfg: Config{Core: replicaCore{log: surveyedLog{survey: core.Survey{Leads: true, Producers: []core.ProducerState{c.open}}}}}}
		var got txn.Marked
		if d.markReadOnly(&core.Stream{Definition: core.Definition{Role: c.role}}, 7, func(m txn.Marked) { got = m }); got.Code != c.want {
			t.Errorf("%s: got code %d, want %d", name, got.Code, c.want)
		}
	}
}
