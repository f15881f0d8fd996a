package kafka

import (
	"errors"
	"regexp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/txn"
	"trine/internal/protocol/kafka/txn/driver"
	"trine/internal/service/auth"
)

// transactionsFrom is the version of the cluster from which on all nodes know what transactions need.
const transactionsFrom = 3

const noTransactions = "transactions require cluster version 3; see `trine cluster raise`"

// transacts reports whether transactions are served.
func (f *Front) transacts() bool { return f.core.Cluster().Version() >= transactionsFrom }

// addTransactions serves the requests of transactions. Versions 4 and 5 of AddPartitionsToTxn are those of nodes.
func addTransactions(add func(key kmsg.Key, low, high int16, run func(*Conn, *request) error)) {
	add(kmsg.AddPartitionsToTxn, 0, 5, transacting((*Conn).addPartitions))
	add(kmsg.AddOffsetsToTxn, 0, 4, transacting((*Conn).addOffsets))
	add(kmsg.EndTxn, 0, 5, transacting((*Conn).endTransaction))
	add(kmsg.WriteTxnMarkers, 1, 1, transacting((*Conn).writeMarkers))
	add(kmsg.TxnOffsetCommit, 0, 5, transacting((*Conn).sendOffsets))
	add(kmsg.DescribeTransactions, 0, 0, transacting((*Conn).describeTransactions))
	add(kmsg.ListTransactions, 0, 2, transacting((*Conn).listTransactions))
}

// transacting makes a handler that refuses while the cluster has a node that knows no transactions. Of all error
// codes, TRANSACTIONAL_ID_AUTHORIZATION_FAILED is the one that every client takes as fatal in each request of a
// transaction: the others are retried until a timeout, or leave a producer that begins the next transaction.
func transacting[R kmsg.Request](handle func(c *Conn, r *request, q R)) func(*Conn, *request) error {
	return on(func(c *Conn, r *request, q R) {
		if !c.f.transacts() {
			r.reply(acl.Refuse(q, errcode.TransactionalIDAuthorizationFailed))
			return
		}
		handle(c, r, q)
	})
}

// newTransactions runs the coordinators of this node.
func newTransactions(f *Front) *driver.Desk {
	return driver.New(driver.Config{Core: f.core, Txn: f.cfg.Transactions,
		Partitions: func() int32 {
			if t := f.topics.get(transactionsTopic); t != nil {
				return int32(len(t.parts))
			}
			return 0
		},
		Find: func(p txn.Partition) (*core.Stream, bool) {
			part := f.topics.get(p.Topic).part(p.Index)
			if part == nil {
				return nil, false
			}
			return part.stream.Load(), true
		},
		State:    func(i int32) *core.Stream { return f.topics.get(transactionsTopic).stream(i) },
		Verifies: func() bool { return f.brokers.Now().Bool(settings.VerifyPartitions) },
		Name:     f.partitionOf, HangingAfter: f.cfg.HangingAfter, Groups: f.endForGroups, Draw: f.ids.Take,
		Now: f.cfg.Now, Later: f.cfg.Later, Work: f.cfg.Work, Logger: f.log})
}

// partitionOf returns the partition whose stream it is, under the name that Kafka's clients know.
func (f *Front) partitionOf(s *core.Stream) (p txn.Partition, named bool) {
	for _, t := range f.topics.all() {
		for i, part := range t.parts {
			if of := part.stream.Load(); of != nil && of.ID == s.ID {
				return txn.Partition{Topic: t.name, Index: int32(i)}, true
			}
		}
	}
	return p, false
}

// endForGroups ends what a producer committed for groups in a transaction.
func (f *Front) endForGroups(p txn.Partition, m *driver.Marker, done func(txn.Marked)) bool {
	if p.Topic != offsetsTopic {
		return false
	}
	co := f.groups.Get(p.Index)
	if co == nil {
		f.cfg.Later(0, func() { done(txn.Marked{Code: errcode.NotLeaderForPartition, Last: -1}) })
		return true
	}
	co.Ask(statemachine.Event{What: &group.Ending{Producer: m.Producer, Epoch: m.Epoch, As: m.Kind(),
		Coordinator: m.Coordinator, Append: m.Append}}, func(a any) {
		if s, is := a.(*statemachine.Span); is {
			done(driver.MarkedBy(s.At, nil))
			return
		}
		err, _ := a.(error)
		at := core.Offset(-1)
		if other := (*statemachine.NotBegun)(nil); errors.As(err, &other) {
			at = other.Marker
		}
		done(driver.MarkedBy(at, err))
	})
	return true
}

// askTransaction puts a request to the coordinator of a transactional id; answer is called under the connection's
// lock, once.
func (c *Conn) askTransaction(id string, what any, answer func(txn.Answer)) {
	if !c.f.transactions.Ask(id, what, func(a any) { c.later(func() { answer(a.(txn.Answer)) }) }) {
		answer(txn.Answer{Code: errcode.NotCoordinator, Producer: -1, Epoch: -1})
	}
}

// fencedCode returns the code for older clients, who know one code for an epoch that is over.
func fencedCode(code int16, known bool) int16 {
	if code == errcode.ProducerFenced && !known {
		return errcode.InvalidProducerEpoch
	}
	return code
}

// initTransactions gives a transactional producer its id and epoch.
func (c *Conn) initTransactions(r *request, q *kmsg.InitProducerIDRequest, a *kmsg.InitProducerIDResponse) {
	switch {
	case !c.f.transacts():
		a.ErrorCode = errcode.TransactionalIDAuthorizationFailed
	case (q.ProducerID == -1) != (q.ProducerEpoch == -1):
		a.ErrorCode = errcode.InvalidRequest
	default:
		ambiguous, _ := interop.AmbiguousProducerIDs(c.f.core.Cluster().Get) // copied topics refuse these
		c.askTransaction(*q.TransactionalID, &txn.Init{TimeoutMs: q.TransactionTimeoutMillis, Producer: q.ProducerID,
			Epoch: q.ProducerEpoch, ReplaceBelow: ambiguous}, func(t txn.Answer) {
			a.ErrorCode, a.ProducerID, a.ProducerEpoch = fencedCode(t.Code, q.Version >= 4), t.Producer, t.Epoch
			r.reply(a)
		})
		return
	}
	r.reply(a)
}

// addPartitions makes partitions part of a transaction. One that is not there or forbidden fails all.
func (c *Conn) addPartitions(r *request, q *kmsg.AddPartitionsToTxnRequest) {
	if q.Version >= 4 {
		c.f.transactions.AddPartitions(q, func(a *kmsg.AddPartitionsToTxnResponse) { c.later(func() { r.reply(a) }) })
		return
	}
	sure := true
	for _, t := range q.Topics {
		for _, p := range t.Partitions {
			sure = sure && c.f.topics.get(t.Topic).part(p) != nil
		}
	}
	c.certain(sure, func(unsure error) {
		a := acl.Refuse(q, errcode.None).(*kmsg.AddPartitionsToTxnResponse)
		add, fails := &txn.Add{Producer: q.ProducerID, Epoch: q.ProducerEpoch}, false
		for i := range a.Topics {
			t := &a.Topics[i]
			known := c.f.topics.get(t.Topic)
			for j := range t.Partitions {
				p := &t.Partitions[j]
				switch {
				case ownTopic(t.Topic):
					p.ErrorCode, fails = errcode.TopicAuthorizationFailed, true
				case c.denies(auth.Write, t.Topic, known):
					if len(r.denied) == 0 {
						r.denied = append(r.denied, need(auth.Write, auth.Queue, t.Topic))
					}
					p.ErrorCode, fails = errcode.TopicAuthorizationFailed, true
				case known.part(p.Partition) == nil && unsure != nil:
					p.ErrorCode, fails = errcode.CoordinatorNotAvailable, true
				case known.part(p.Partition) == nil:
					p.ErrorCode, fails = errcode.UnknownTopicOrPartition, true
				}
				add.Partitions = append(add.Partitions, txn.Partition{Topic: t.Topic, Index: p.Partition})
			}
		}
		if fails {
			setAll(a, func(code int16) int16 {
				if code == errcode.None {
					return errcode.OperationNotAttempted
				}
				return code
			})
			r.reply(a)
			return
		}
		c.askTransaction(q.TransactionalID, add, func(t txn.Answer) {
			setAll(a, func(int16) int16 { return fencedCode(t.Code, q.Version >= 2) })
			r.reply(a)
		})
	})
}

func setAll(a *kmsg.AddPartitionsToTxnResponse, to func(code int16) int16) {
	for i := range a.Topics {
		for j := range a.Topics[i].Partitions {
			p := &a.Topics[i].Partitions[j]
			p.ErrorCode = to(p.ErrorCode)
		}
	}
}

// addOffsets makes the partition of a group part of a transaction.
func (c *Conn) addOffsets(r *request, q *kmsg.AddOffsetsToTxnRequest) {
	a := answerTo[*kmsg.AddOffsetsToTxnResponse](q)
	c.withOwnTopic(offsetsTopic, func(t *topic) {
		if t == nil {
			a.ErrorCode = errcode.CoordinatorNotAvailable
			r.reply(a)
			return
		}
		add := &txn.Add{Producer: q.ProducerID, Epoch: q.ProducerEpoch, Partitions: []txn.Partition{groupPartition(t, q.Group)}}
		c.askTransaction(q.TransactionalID, add, func(t txn.Answer) {
			a.ErrorCode = fencedCode(t.Code, q.Version >= 2)
			r.reply(a)
		})
	})
}

func groupPartition(t *topic, name string) txn.Partition {
	return txn.Partition{Topic: offsetsTopic, Index: group.Partition(name, len(t.parts))}
}

// endTransaction commits or aborts. From version 5 on, each transaction has an epoch of its own.
func (c *Conn) endTransaction(r *request, q *kmsg.EndTxnRequest) {
	a := answerTo[*kmsg.EndTxnResponse](q)
	end := &txn.End{Producer: q.ProducerID, Epoch: q.ProducerEpoch, Commit: q.Commit}
	if q.Version >= 5 {
		end.Version = 2
	}
	c.askTransaction(q.TransactionalID, end, func(t txn.Answer) {
		a.ErrorCode, a.ProducerID, a.ProducerEpoch = fencedCode(t.Code, q.Version >= 2), t.Producer, t.Epoch
		r.reply(a)
	})
}

// writeMarkers ends transactions in partitions that this node leads, as a coordinator or an operator asks.
func (c *Conn) writeMarkers(r *request, q *kmsg.WriteTxnMarkersRequest) {
	c.f.transactions.WriteMarkers(q, func(a *kmsg.WriteTxnMarkersResponse) { c.later(func() { r.reply(a) }) })
}

func (c *Conn) describeTransactions(r *request, q *kmsg.DescribeTransactionsRequest) {
	a := answerTo[*kmsg.DescribeTransactionsResponse](q)
	a.TransactionStates = make([]kmsg.DescribeTransactionsResponseTransactionState, len(q.TransactionalIDs))
	parts := newCountdown(func() { r.reply(a) })
	parts.add(len(q.TransactionalIDs))
	for i, id := range q.TransactionalIDs {
		s := &a.TransactionStates[i]
		s.TransactionalID, s.ProducerID, s.ProducerEpoch = id, -1, -1
		switch {
		case id == "":
			s.ErrorCode = errcode.InvalidRequest
		case !c.f.transactions.Ask(id, &txn.Describe{}, func(what any) {
			c.later(func() {
				describeTransaction(s, what)
				parts.done()
			})
		}):
			s.ErrorCode = errcode.NotCoordinator
		default:
			continue
		}
		parts.done()
	}
	parts.done()
}

func describeTransaction(s *kmsg.DescribeTransactionsResponseTransactionState, what any) {
	d, ok := what.(txn.Description)
	switch {
	case !ok:
		s.ErrorCode = what.(txn.Answer).Code
		return
	case d.ID == "":
		s.ErrorCode = errcode.TransactionalIDNotFound
		return
	}
	*s = driver.Shown(&d)
}

// listTransactions returns those that this node coordinates: tools ask every node.
func (c *Conn) listTransactions(r *request, q *kmsg.ListTransactionsRequest) {
	a := answerTo[*kmsg.ListTransactionsResponse](q)
	list := &txn.List{Producers: q.ProducerIDFilters, OverMs: -1}
	if len(q.ProducerIDFilters) == 0 {
		list.Producers = nil
	}
	if q.Version >= 1 {
		list.OverMs = q.DurationFilterMillis
	}
	for _, name := range q.StateFilters {
		if s, known := txn.StateOf(name); known {
			list.States = append(list.States, s)
		} else if !txn.KnownState(name) {
			a.UnknownStateFilters = append(a.UnknownStateFilters, name)
		}
	}
	if len(q.StateFilters) > 0 && list.States == nil {
		list.States = []txn.State{}
	}
	if q.Version >= 2 && q.TransactionalIDPattern != nil && *q.TransactionalIDPattern != "" {
		fits, err := regexp.Compile("^(?:" + *q.TransactionalIDPattern + ")$")
		if err != nil {
			a.ErrorCode = errcode.InvalidRegularExpression
			r.reply(a)
			return
		}
		list.Fits = fits.MatchString
	}
	parts := newCountdown(func() { r.reply(a) })
	parts.add(c.f.transactions.All(list, func(what any) {
		c.later(func() {
			ds, ok := what.([]txn.Description)
			if !ok {
				a.ErrorCode = errcode.CoordinatorLoadInProgress // the only code after which the Java client asks again
			}
			for _, d := range ds {
				a.TransactionStates = append(a.TransactionStates, kmsg.ListTransactionsResponseTransactionState{
					TransactionalID: d.ID, ProducerID: d.Producer, TransactionState: d.State.String()})
			}
			parts.done()
		})
	}))
	parts.done()
}
