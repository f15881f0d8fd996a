package model

import (
	"encoding/json"
	"errors"
	"slices"

	"trine/internal/core"
)

// browseRangesMax limits a snapshot to this many runs of consecutive messages, so that it fits into core.QuestionMax.
const browseRangesMax = 10_000

// snapshotQuestion asks the node that leads a queue for a snapshot.
const snapshotQuestion = "snapshot"

// snapshot lists the messages that a queue has at one time, in ascending order.
type snapshot struct {
	Unsettled []core.OffsetRange `json:"unsettled"`
	Delivered []core.OffsetRange `json:"delivered"` // those of them that consumers have
}

func (s *snapshot) ready(e *Entry) bool {
	return core.InRanges(s.Unsettled, e.Offset) && !core.InRanges(s.Delivered, e.Offset)
}

// Browse is like Seek, for a consumer that Subscribe has added to a queue. The consumer reads the messages that are
// ready now in the order of their arrival, and the queue keeps them. There are none from the offset end on.
func (cs *Consumer) Browse(done func(end core.Offset, err error)) {
	b, resume := cs.channel.client.broker, cs.channel.Await()
	b.core.Log().Ask(core.Question{Stream: cs.Queue.Stream.ID, Body: []byte(snapshotQuestion)}, func(answer []byte, err error) {
		resume(func() {
			var s snapshot
			if err == nil {
				err = json.Unmarshal(answer, &s)
			}
			if err != nil {
				done(0, b.QueueError(cs.Queue, err))
				return
			}
			start, end := Start{Kind: StartOffset}, core.Offset(0)
			if n := len(s.Unsettled); n > 0 {
				start.Offset, end = s.Unsettled[0].From, s.Unsettled[n-1].To+1
			}
			cs.Seek(ReadOptions{Start: start, Filter: s.ready}, func(err error) { done(end, err) })
		})
	})
}

// answerSnapshot answers the question of Browse on the node that leads the queue.
func (b *Broker) answerSnapshot(s *core.Stream, question []byte, done func([]byte, error)) {
	if string(question) != snapshotQuestion {
		done(nil, errors.ErrUnsupported) // another protocol can ask about a stream that is shared with it
		return
	}
	b.core.Log().Survey(core.SurveyAsk{Stream: s.ID, Here: true, Unsettled: browseRangesMax}, func(v core.Survey, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		for _, r := range v.GivenUp { // dead letters are not ready either
			v.Lent = append(v.Lent, r.OffsetRange)
		}
		slices.SortFunc(v.Lent, func(a, b core.OffsetRange) int { return int(a.From - b.From) })
		done(json.Marshal(snapshot{v.Unsettled, v.Lent[:min(len(v.Lent), browseRangesMax)]}))
	})
}
