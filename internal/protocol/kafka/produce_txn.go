package kafka

import (
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/txn"
	"trine/internal/service/auth"
)

// The versions of Produce from which on clients know that a transaction can be aborted, and those from which on
// partitions join by themselves.
const (
	abortableFrom = 11
	joinsFrom     = 12
)

// transacts is what is known of a batch's transaction.
type transacts struct {
	is       bool
	producer int64
	epoch    int16
	as       core.TxnAppend
}

// mayTransact reports whether the client may write in a transaction of an id.
func (c *Conn) mayTransact(id string) bool { return c.asker().May(auth.Write, auth.Transaction, id) }

// mayBegin reports whether requests behind this one may begin: not where a batch may have to wait until its
// transaction's coordinator was asked.
func (p *producing) mayBegin() bool {
	for i := range p.parts {
		part := &p.parts[i]
		if t := &part.transacts; part.code == errcode.None && t.is &&
			!p.r.c.f.transactions.Writes(part.stream.ID, t.producer, t.epoch) {
			return false
		}
	}
	return true
}

// transact looks whether a part belongs to a transaction.
func (p *producing) transact(part *produced) {
	h, err := record.Parse(part.batch)
	if err != nil || !h.Transactional() {
		return
	}
	part.transacts = transacts{is: true, producer: h.Producer, epoch: h.ProducerEpoch,
		as: core.TxnAppend{Marker: -1, Strict: p.r.version >= joinsFrom}}
}

// join asks the coordinator whether the producer may write to partitions in which its transaction has not begun.
func (p *producing) join() {
	begins := p.begins
	p.begins = nil
	p.rounds++
	first := &p.parts[begins[0]].transacts
	add := &txn.Add{Producer: first.producer, Epoch: first.epoch, Behind: p.rounds == 1}
	if first.as.Strict {
		add.Version = 2
	}
	var asked []int
	for _, i := range begins {
		part := &p.parts[i]
		if t := &part.transacts; t.producer != first.producer || t.epoch != first.epoch {
			p.refuse(part, errcode.InvalidProducerIDMapping) // one request is of one producer
			continue
		}
		asked = append(asked, i)
		add.Partitions = append(add.Partitions, txn.Partition{Topic: part.topic.name, Index: part.index})
	}
	p.r.c.f.transactions.Join(*p.txn, add, func(a txn.Answer) {
		p.r.c.later(func() { p.joined(asked, &a) })
	})
}

func (p *producing) refuse(part *produced, code int16) {
	part.code, part.batch, part.stamp, p.r.failed = code, nil, -1, true
}

// joined appends again what may be. Where a marker came meanwhile, the coordinator is asked once more.
func (p *producing) joined(asked []int, a *txn.Answer) {
	var as []core.Append
	for k, i := range asked {
		part := &p.parts[i]
		code := p.joinCode(a.Of(k))
		if code == errcode.None && p.rounds > joinTriesMax {
			code = errcode.NotEnoughReplicas
		}
		if code != errcode.None {
			p.refuse(part, code)
			continue
		}
		if part.transacts.as.Begin = true; a.Behind != nil {
			part.transacts.as.Marker = a.Behind[k]
		}
		as = append(as, p.append(i, core.AckCommit))
	}
	if p.open = len(as); p.open == 0 {
		p.done()
		return
	}
	p.r.c.f.core.Log().Append(as)
}

// joinCode returns what a producer is told of its coordinator's answer.
func (p *producing) joinCode(code int16) int16 {
	switch code {
	case errcode.CoordinatorLoadInProgress, errcode.CoordinatorNotAvailable, errcode.NotCoordinator:
		return errcode.NotEnoughReplicas // which old clients, too, send again as it is
	case errcode.ConcurrentTransactions:
		if p.r.version < joinsFrom {
			return errcode.NotEnoughReplicas
		}
	case errcode.ProducerFenced:
		return errcode.InvalidProducerEpoch
	case errcode.TransactionAbortable:
		if p.r.version < abortableFrom {
			return errcode.InvalidTxnState
		}
	}
	return code
}

// appendCode is produceCode for a batch that may conflict with a transaction.
func (p *producing) appendCode(part *produced, err error, fewer bool) int16 {
	switch {
	case core.KindOf(err) != core.Conflict:
		return produceCode(err, fewer)
	case part.transacts.is:
		return p.joinCode(errcode.ConcurrentTransactions) // the previous transaction has no marker yet
	}
	return errcode.InvalidTxnState // a plain batch during a transaction
}
