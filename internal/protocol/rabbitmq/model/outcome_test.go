package model

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model/flow"
	"trine/internal/protocol/rabbitmq/topology"
)

func TestEachMessageHasOneOutcomeAfterAllQueuesAnswered(t *testing.T) {
	results := map[Status]error{Accepted: nil, Unavailable: flow.ErrDiskFull,
		QueueFull: &core.Error{Kind: core.Full, Detail: core.LimitReached}}
	rapid.Check(t, func(t *rapid.T) {
		var tracker confirmTracker
		left, want := map[uint64]int{}, map[uint64]Outcome{}
		last := uint64(0)
		for range rapid.IntRange(1, 80).Draw(t, "steps") {
			var seq uint64
			if len(left) == 0 || rapid.Bool().Draw(t, "publish") {
				to := &topology.Resolved{Queues: slices.Repeat([]*Queue{{}}, rapid.IntRange(0, 3).Draw(t, "queues"))}
				last++
				if seq = tracker.add(&Message{Tag: 7 * last}, to, false); seq != last {
					t.Fatalf("got sequence number %d, want %d", seq, last)
				}
				if len(to.Queues) == 0 {
					want[seq] = Outcome{Sequence: seq, Tag: 7 * seq, Status: Unroutable}
				} else if want[seq] = (Outcome{Sequence: seq, Tag: 7 * seq}); tracker.pipelined(seq) != (len(left) > 0) {
					t.Fatalf("pipelined is wrong with %d earlier messages", len(left))
				}
				left[seq] = len(to.Queues)
			} else {
				seq = rapid.SampledFrom(slices.Sorted(maps.Keys(left))).Draw(t, "message")
				status, q := rapid.SampledFrom([]Status{Accepted, Accepted, QueueFull, Unavailable}).Draw(t, "status"), &Queue{}
				if status.Refused() && !want[seq].Status.Refused() {
					want[seq] = Outcome{seq, 7 * seq, status, q}
				}
				left[seq]--
				tracker.answer(seq, q, results[status])
			}
			var expected []Outcome
			if left[seq] == 0 {
				expected = []Outcome{want[seq]}
				delete(left, seq)
			}
			oldest := slices.Min(slices.AppendSeq([]uint64{last + 1}, maps.Keys(left)))
			if !slices.Equal(tracker.outcomes, expected) || tracker.pending != len(left) || tracker.retired != oldest-1 {
				t.Fatalf("got %+v, want outcomes %+v and pending messages %v", tracker, expected, left)
			}
			tracker.outcomes = nil
		}
	})
}

func TestOutcomeDoesNotWaitForARelayQueue(t *testing.T) {
	var tracker confirmTracker
	tracker.add(&Message{}, &topology.Resolved{Queues: []*Queue{{Label: topology.Label{Relay: true}}}}, false)
	if len(tracker.outcomes) != 1 || tracker.outcomes[0].Status != Accepted {
		t.Errorf("got outcomes %v", tracker.outcomes)
	}
}

func TestWindowIsClosedWhenAPublisherReachesItsRecentLimit(t *testing.T) {
	var tracker confirmTracker
	to := &topology.Resolved{Queues: []*Queue{{}}}
	// round publishes n messages and then waits for all of them. It returns after how many the window was open.
	round := func(n int) (open int) {
		var seqs []uint64
		for range n {
			if seqs = append(seqs, tracker.add(&Message{}, to, false)); tracker.windowOpen() {
				open++
			}
		}
		for _, seq := range seqs {
			tracker.answer(seq, nil, nil)
		}
		return open
	}
	if open := round(100); open != 0 {
		t.Errorf("the window was open after %d messages of the first round, want 0", open)
	}
	if open := round(100); open != 99 {
		t.Errorf("the window was open after %d of 100 messages, want all but the last", open)
	}
	if open := round(4); open != 4 {
		t.Errorf("the window was open after %d of 4 messages, want all", open)
	}
	for range 2 * windowPeriod / 4 {
		round(4)
	}
	if open := round(4); open != 3 {
		t.Errorf("after the window has shrunk, it was open after %d of 4 messages, want 3", open)
	}
}

func TestTrackerReusesItsMemory(t *testing.T) {
	to := &topology.Resolved{Queues: []*Queue{{}}}
	for window, limit := range map[uint64]int{0: 1, 1: 1030, 3000: 6010} {
		var tracker confirmTracker
		longest := 0
		for seq := uint64(1); seq < 20_000; seq++ {
			tracker.add(&Message{Tag: seq}, to, false)
			if longest = max(longest, len(tracker.entries)); seq > window {
				tracker.outcomes = tracker.outcomes[:0]
				if tracker.answer(seq-window, nil, nil); tracker.outcomes[0].Tag != seq-window {
					t.Fatalf("got %+v for message %d", tracker.outcomes, seq-window)
				}
			}
		}
		if longest > limit || longest < limit-10 { // moving the entries more often would be slow
			t.Errorf("%d entries for a window of %d, want about %d", longest, window, limit)
		}
	}
}
