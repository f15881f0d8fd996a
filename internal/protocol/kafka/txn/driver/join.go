package driver

import (
	"encoding/binary"
	"errors"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/txn"
)

// JoinRoundsMax is how often a request may call Join, if markers keep arriving between that and its append.
const JoinRoundsMax = 5

// Join asks the coordinator of a transactional id, wherever it is, whether a producer may write to partitions: with
// version 2 of transactions they join now, before they must have. done is called once, under no lock, with a code
// for all of them, or one for each.
func (d *Desk) Join(id string, q *txn.Add, done func(txn.Answer)) {
	var what any = q
	if q.Version < 2 {
		if !d.cfg.Verifies() {
			d.cfg.Later(0, func() { done(txn.Answer{}) })
			return
		}
		what = (*txn.Verify)(q)
	}
	p, there := d.Partition(id)
	if !there {
		d.cfg.Later(0, func() { done(txn.Answer{Code: errcode.CoordinatorNotAvailable}) })
		return
	}
	if d.Ask(id, what, func(a any) { done(a.(txn.Answer)) }) {
		return
	}
	s := d.cfg.State(p)
	if s == nil {
		d.cfg.Later(0, func() { done(txn.Answer{Code: errcode.CoordinatorNotAvailable}) })
		return
	}
	r := kmsg.NewPtrAddPartitionsToTxnRequest()
	r.Version = r.MaxVersion()
	one := kmsg.AddPartitionsToTxnRequestTransaction{TransactionalID: id, ProducerID: q.Producer, ProducerEpoch: q.Epoch,
		VerifyOnly: q.Version < 2}
	for _, p := range q.Partitions {
		one.Topics = append(one.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: p.Topic,
			Partitions: []int32{p.Index}})
	}
	if q.Behind {
		one.UnknownTags.Set(lastMarkerTag, nil)
	}
	r.Transactions = []kmsg.AddPartitionsToTxnRequestTransaction{one}
	ask(d, s, r, func(a *kmsg.AddPartitionsToTxnResponse) {
		out := txn.Answer{Code: errcode.CoordinatorNotAvailable}
		if a != nil && len(a.Transactions) == 1 {
			out.Code, out.Codes = a.ErrorCode, codesOf(a.Transactions[0].Topics, q.Partitions)
			out.Behind = placesIn(&a.Transactions[0].UnknownTags, len(q.Partitions))
		}
		done(out)
	})
}

func codesOf(ts []kmsg.AddPartitionsToTxnResponseTransactionTopic, ps []txn.Partition) []int16 {
	codes := slices.Repeat([]int16{errcode.CoordinatorNotAvailable}, len(ps))
	for _, t := range ts {
		for _, p := range t.Partitions {
			if i := slices.Index(ps, txn.Partition{Topic: t.Topic, Index: p.Partition}); i >= 0 {
				codes[i] = p.ErrorCode
			}
		}
	}
	return codes
}

// AddPartitions serves versions 4 and 5 of AddPartitionsToTxn, which nodes send.
func (d *Desk) AddPartitions(q *kmsg.AddPartitionsToTxnRequest, done func(*kmsg.AddPartitionsToTxnResponse)) {
	a := q.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	a.Transactions = make([]kmsg.AddPartitionsToTxnResponseTransaction, len(q.Transactions))
	open := len(q.Transactions)
	if open == 0 {
		d.cfg.Later(0, func() { done(a) })
		return
	}
	var mu sync.Mutex
	for i := range q.Transactions {
		in, out := &q.Transactions[i], &a.Transactions[i]
		add := &txn.Add{Producer: in.ProducerID, Epoch: in.ProducerEpoch, Version: 2,
			Behind: placesIn(&in.UnknownTags, 0) != nil}
		for _, t := range in.Topics {
			for _, p := range t.Partitions {
				add.Partitions = append(add.Partitions, txn.Partition{Topic: t.Topic, Index: p})
			}
		}
		var what any = add
		if in.VerifyOnly {
			what = (*txn.Verify)(add)
		}
		out.TransactionalID = in.TransactionalID
		told := func(answer any) {
			result := answer.(txn.Answer)
			if out.Topics = topicsOf(add.Partitions, result); result.Behind != nil {
				out.UnknownTags.Set(lastMarkerTag, placesToTag(result.Behind))
			}
			mu.Lock()
			open--
			last := open == 0
			mu.Unlock()
			if last {
				done(a)
			}
		}
		if !d.Ask(in.TransactionalID, what, told) {
			d.cfg.Later(0, func() { told(txn.Answer{Code: errcode.NotCoordinator}) })
		}
	}
}

func topicsOf(ps []txn.Partition, a txn.Answer) (out []kmsg.AddPartitionsToTxnResponseTransactionTopic) {
	for i, p := range ps {
		if n := len(out); n == 0 || out[n-1].Topic != p.Topic {
			out = append(out, kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: p.Topic})
		}
		t := &out[len(out)-1]
		t.Partitions = append(t.Partitions,
			kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{Partition: p.Index, ErrorCode: a.Of(i)})
	}
	return out
}

// ask puts a request to the node that leads a stream; then is called once, with nil where there is no answer.
func ask[A kmsg.Response](d *Desk, s *core.Stream, q kmsg.Request, then func(A)) {
	d.cfg.Core.Log().Ask(core.Question{Stream: s.ID, Body: question(q)}, func(b []byte, err error) {
		var none A
		a := q.ResponseKind().(A)
		if err != nil || a.ReadFrom(b) != nil {
			a = none
		}
		then(a)
	})
}

// question is a request as another node reads it.
func question(q kmsg.Request) []byte {
	b := binary.BigEndian.AppendUint16(nil, uint16(q.Key()))
	b = binary.BigEndian.AppendUint16(b, uint16(q.GetVersion()))
	return q.AppendTo(b)
}

// AnswerShared is Answer for a stream of another protocol, which needs markers if it is shared with Kafka's clients.
// It declines all other questions.
func (d *Desk) AnswerShared(s *core.Stream, body []byte, done func([]byte, error)) {
	if len(body) < 2 || kmsg.Key(binary.BigEndian.Uint16(body)) != kmsg.WriteTxnMarkers {
		done(nil, errors.ErrUnsupported)
		return
	}
	d.Answer(s, body, done)
}

// Answer serves what other nodes ask this one about a stream that it leads. It is called on the loop, and asks for
// markers to be appended before it returns: those of earlier releases do not say which transaction they end, so they
// must stay in order.
func (d *Desk) Answer(s *core.Stream, body []byte, done func([]byte, error)) {
	refuse := func(err error) {
		done(nil, &core.Error{Op: "handle transaction request", Name: s.Name, Kind: core.Invalid, Err: err})
	}
	if len(body) < 4 {
		refuse(nil)
		return
	}
	q := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(body)))
	if q != nil {
		q.SetVersion(int16(binary.BigEndian.Uint16(body[2:])))
		if err := q.ReadFrom(body[4:]); err != nil {
			refuse(err)
			return
		}
	}
	switch q := q.(type) {
	case *kmsg.AddPartitionsToTxnRequest:
		d.AddPartitions(q, func(a *kmsg.AddPartitionsToTxnResponse) { done(a.AppendTo(nil), nil) })
	case *kmsg.WriteTxnMarkersRequest:
		d.WriteMarkers(q, func(a *kmsg.WriteTxnMarkersResponse) { done(a.AppendTo(nil), nil) })
	case *kmsg.ListTransactionsRequest:
		d.list(s, q, done)
	default:
		refuse(nil)
	}
}
