package kafka

import (
	"errors"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/txn"
)

// joinTriesMax is how often a transaction's coordinator is asked again because markers came meanwhile.
const joinTriesMax = 5

// sending is a TxnOffsetCommit under way.
type sending struct {
	c     *Conn
	r     *request
	q     *kmsg.TxnOffsetCommitRequest
	known kmsg.TxnOffsetCommitRequest // without partitions that are not there
	a     *kmsg.TxnOffsetCommitResponse
	tries int
}

// sendOffsets commits offsets that count once the transaction is committed.
func (c *Conn) sendOffsets(r *request, q *kmsg.TxnOffsetCommitRequest) {
	exists := func(topic string, i int32) bool { return c.f.topics.get(topic).part(i) != nil }
	sure := true
	for i := range q.Topics {
		for j := range q.Topics[i].Partitions {
			sure = sure && exists(q.Topics[i].Topic, q.Topics[i].Partitions[j].Partition)
		}
	}
	c.certain(sure, func(unsure error) {
		s := &sending{c: c, r: r, q: q, known: *q, a: acl.Refuse(q, errcode.UnknownTopicOrPartition).(*kmsg.TxnOffsetCommitResponse)}
		s.known.Topics = nil
		for _, t := range q.Topics {
			ps := t.Partitions
			t.Partitions = nil
			for _, p := range ps {
				if unsure != nil || exists(t.Topic, p.Partition) {
					t.Partitions = append(t.Partitions, p)
				}
			}
			if len(t.Partitions) > 0 {
				s.known.Topics = append(s.known.Topics, t)
			}
		}
		switch {
		case q.Group == "" || len(q.Group) > math.MaxInt16: // the length's type in records
			s.end(errcode.InvalidGroupID)
		case unsure != nil:
			s.end(errcode.CoordinatorNotAvailable)
		case len(s.known.Topics) == 0:
			r.reply(s.a)
		default:
			s.commit(core.TxnAppend{Marker: -1, Strict: q.Version >= 5})
		}
	})
}

// commit hands the offsets to the group's coordinator.
func (s *sending) commit(as core.TxnAppend) {
	co, code := s.c.f.coordinator(s.q.Group)
	if code == errcode.None && s.c.f.awaitsMigration(s.q.Group, &s.known) {
		code = errcode.CoordinatorLoadInProgress
	}
	if code != errcode.None {
		s.end(code)
		return
	}
	q := group.Request{Request: &s.known, Append: as}
	co.Ask(q.Event(s.q.Group), func(a any) {
		s.c.later(func() {
			var begins *statemachine.NotBegun
			switch a := a.(type) {
			case error:
				core.Assert(errors.As(a, &begins), "unexpected error from group coordinator: %v", a)
				s.join(core.TxnAppend{Begin: true, Marker: begins.Marker, Strict: as.Strict})
			case *kmsg.TxnOffsetCommitResponse:
				s.merge(a)
			}
		})
	})
}

// join asks the transaction's coordinator whether the group's partition belongs to it.
func (s *sending) join(as core.TxnAppend) {
	t := s.c.f.topics.get(offsetsTopic)
	if s.tries++; s.tries > joinTriesMax || t == nil {
		s.end(errcode.CoordinatorNotAvailable)
		return
	}
	add := &txn.Add{Producer: s.q.ProducerID, Epoch: s.q.ProducerEpoch, Behind: s.tries == 1,
		Partitions: []txn.Partition{groupPartition(t, s.q.Group)}}
	if as.Strict {
		add.Version = 2
	}
	s.c.f.transactions.Join(s.q.TransactionalID, add, func(a txn.Answer) {
		s.c.later(func() {
			switch code := a.Of(0); code {
			case errcode.None:
				if a.Behind != nil {
					as.Marker = a.Behind[0]
				}
				s.commit(as)
			case errcode.CoordinatorLoadInProgress, errcode.CoordinatorNotAvailable, errcode.NotCoordinator:
				s.end(errcode.CoordinatorLoadInProgress) // the client's own coordinator is here
			case errcode.TransactionAbortable:
				if s.q.Version < 4 {
					code = errcode.InvalidTxnState
				}
				s.end(code)
			default:
				s.end(fencedCode(code, false))
			}
		})
	})
}

// end refuses what could have been committed.
func (s *sending) end(code int16) {
	s.merge(acl.Refuse(&s.known, code).(*kmsg.TxnOffsetCommitResponse))
}

func (s *sending) merge(part *kmsg.TxnOffsetCommitResponse) {
	codes := map[txn.Partition]int16{}
	for _, t := range part.Topics {
		for _, p := range t.Partitions {
			codes[txn.Partition{Topic: t.Topic, Index: p.Partition}] = p.ErrorCode
		}
	}
	for i := range s.a.Topics {
		t := &s.a.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			if code, there := codes[txn.Partition{Topic: t.Topic, Index: p.Partition}]; there {
				if p.ErrorCode = code; code == errcode.CoordinatorLoadInProgress && s.q.Version < 2 {
					p.ErrorCode = errcode.CoordinatorNotAvailable // those clients do not expect the other
				}
			}
		}
	}
	s.r.reply(s.a)
}
