package sharegroup

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/kafka/sharegroup/inflight"
	"trine/internal/protocol/kafka/sharegroup/store"
)

func TestInvalidAcknowledgementsAreRefused(t *testing.T) {
	n := newNode(t)
	n.acknowledge("a", 0, 0, inflight.Accept)
	n.Acknowledge("g", "a", Place{}, nil, false, func(code Code) { n.output = append(n.output, fmt.Sprint("empty: code ", code)) })
	n.fetch("a", records(0))
	n.acknowledge("a", 0, 0, inflight.Accept) // the partition is being opened
	n.expect(0, "a: code 3; a: nothing; a: code 3; empty: code 0")
	n = nodeWithRecords(t)
	n.acknowledge("a", 1, 0, inflight.Accept)
	n.acknowledge("a", 0, 5, inflight.Accept)
	n.acknowledge("b", 0, 4, inflight.Accept)
	n.expect(0, "a: code 42; a: code 42; b: code 121")
	n.expectCalls("")
}

func TestAcknowledgementIsConfirmedAfterItsWrite(t *testing.T) {
	n := nodeWithRecords(t)
	n.latency.store = 10 * core.Millisecond
	n.acknowledge("a", 0, 0, inflight.Accept)
	n.acknowledge("a", 2, 2, inflight.Release)
	n.acknowledge("a", 4, 4, inflight.Reject)
	n.fetch("b")
	n.expect(10, "a: code 0")
	n.expectStored("1 []")
	n.expect(10, "a: code 0; a: code 0; b: 2-2x2")
	n.expectStored("1 [{2 2 0 1} {4 4 4 1}]")
}

func TestAcknowledgementReportsAFailedWrite(t *testing.T) {
	n := nodeWithRecords(t)
	n.fault[store.Write] = store.Elsewhere
	n.acknowledge("a", 0, 0, inflight.Accept)
	n.expect(9000, "")
	n.acknowledge("a", 1, 1, inflight.Accept)
	n.expect(1260, "a: code 15") // at the first attempt after 10 s
	n.expect(9000, "a: code 15")
	clear(n.fault)
	n.expect(1000, "")
	n.expectStored("2 []")

	n.fault[store.Write] = store.Elsewhere
	n.acknowledge("a", 2, 2, inflight.Accept)
	n.expect(0, "")
	n.fault[store.Write] = store.StaleState
	n.expect(20, "a: code 6")
	clear(n.fault)
	n.fetch("b")
	n.expect(0, "b: 2-4x1")
}

func TestFormerLeaderDoesNotConfirmAnAcknowledgement(t *testing.T) {
	n := nodeWithRecords(t)
	n.acknowledge("a", 0, 4, inflight.Accept)
	n.Led(&core.Stream{Epoch: 6, Leader: 2}, false)
	n.expect(0, "a: code 6")
}

func TestLocksExpireUnlessRenewed(t *testing.T) {
	n := nodeWithRecords(t)
	acquired := func(want string) {
		t.Helper()
		got := ""
		n.EachAcquired(func(group string, stream core.StreamID, records int64) { got += fmt.Sprint(group, stream, records) })
		if got != want {
			t.Fatalf("got %q acquired, want %q", got, want)
		}
	}
	acquired("g0 5")
	n.expect(10_000, "")
	n.acknowledge("a", 1, 2, inflight.Renew)
	n.expect(0, "a: code 0")
	n.fetch("b", waitFor(core.Minute))
	n.expect(20_000, "b: 0-0x2 3-4x2")
	n.expectStored("0 [{0 0 0 1} {3 4 0 1}]")
	n.group.Lock = 2 * core.Second // an earlier deadline than that of the timer
	n.acknowledge("b", 0, 0, inflight.Renew)
	n.expect(0, "b: code 0")
	n.fetch("c", waitFor(core.Minute))
	n.expect(2000, "c: 0-0x3")
	n.expect(28_000, "")
	acquired("")
	n.fetch("d", bothPartitions, records(0))
	acquired("")
	if got := n.LockMs("g"); got != 2000 {
		t.Errorf("the lock lasts %d ms", got)
	}
}

func TestExpiredLockCountsBeforeItsTimerFires(t *testing.T) {
	n := nodeWithRecords(t)
	n.w.run(n.w.now + lockTime - 1)
	n.w.now, n.w.events = n.w.now+1, nil
	n.acknowledge("a", 0, 4, inflight.Accept)
	n.expect(0, "a: code 121")
	n = nodeWithRecords(t)
	n.w.run(n.w.now + lockTime - 1)
	n.w.now, n.w.events = n.w.now+1, nil
	n.fetch("b")
	n.expect(0, "b: 0-4x2")
}

func TestRecordsAtTheDeliveryLimitAreReportedTogether(t *testing.T) {
	n := nodeWithRecords(t)
	var reports []inflight.Skipped
	n.cfg.Skipped = func(_, _ string, s inflight.Skipped) { reports = append(reports, s) }
	for p := range maps.Values(n.parts) {
		p.records.SetLimits(inflight.Limits{Deliveries: 1, InFlight: 100})
	}
	n.acknowledge("a", 0, 0, inflight.Reject) // the consumer's own choice
	n.acknowledge("a", 3, 3, inflight.Release)
	n.expect(0, "a: code 0; a: code 0")
	n.expect(120_000, "") // the other locks expire
	want := []inflight.Skipped{{Records: 1, First: 3, Last: 3}, {Records: 3, First: 1, Last: 4}}
	if !slices.Equal(reports, want) {
		t.Errorf("got the reports %+v, want %+v", reports, want)
	}
}
