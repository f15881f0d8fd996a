package produce

import (
	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/txn"
	"trine/internal/protocol/kafka/txn/driver"
)

// A partition refuses the first batch of a transaction with core.NotBegun. The request then asks the transaction's
// coordinator whether the partition belongs to it, and appends the batch again.

const (
	abortableFrom    = 11 // the first version that knows TRANSACTION_ABORTABLE
	implicitJoinFrom = 12 // the first version whose producers do not send AddPartitionsToTxn
)

// transaction describes the transaction of a batch.
type transaction struct {
	active   bool // the batch is transactional
	producer int64
	epoch    int16
	append   core.TxnAppend
}

// mayAwaitCoordinator reports whether a batch may have to wait for its transaction's coordinator.
func (p *request) mayAwaitCoordinator() bool {
	for i := range p.batches {
		b := &p.batches[i]
		if b.code == errcode.None && b.txn.active && !p.service.Transactions.Writes(b.stream.ID, b.txn.producer, b.txn.epoch) {
			return true
		}
	}
	return false
}

// join asks the coordinator about the batches in p.mustJoin.
func (p *request) join() {
	p.joinRounds++
	first := &p.batches[p.mustJoin[0]].txn
	add := &txn.Add{Producer: first.producer, Epoch: first.epoch, Behind: p.joinRounds == 1}
	if first.append.Strict {
		add.Version = 2
	}
	var joining []int
	for _, i := range p.mustJoin {
		b := &p.batches[i]
		if b.txn.producer != first.producer || b.txn.epoch != first.epoch {
			p.refuse(b, errcode.InvalidProducerIDMapping) // a request has only one producer
			continue
		}
		joining = append(joining, i)
		add.Partitions = append(add.Partitions, txn.Partition{Topic: b.topic.Name, Index: b.index})
	}
	p.mustJoin = nil
	p.service.Transactions.Join(*p.transactionalID, add, func(answer txn.Answer) {
		p.Resume(func() { p.appendJoined(joining, &answer) })
	})
}

func (p *request) refuse(b *batch, code int16) {
	b.code, b.data, b.appendTime, p.Failed = code, nil, -1, true
}

// appendJoined appends the batches that the coordinator has accepted. If a marker has arrived in the meantime, the partition
// refuses them again, and join starts another round.
func (p *request) appendJoined(joining []int, answer *txn.Answer) {
	var appends []core.Append
	for k, i := range joining {
		b := &p.batches[i]
		code := joinCode(p.Version, answer.Of(k))
		if code == errcode.None && p.joinRounds > driver.JoinRoundsMax {
			code = errcode.NotEnoughReplicas
		}
		if code != errcode.None {
			p.refuse(b, code)
			continue
		}
		b.txn.append.Begin = true
		if answer.Behind != nil {
			b.txn.append.Marker = answer.Behind[k]
		}
		appends = append(appends, p.newAppend(i))
	}
	if p.appending = len(appends); p.appending == 0 {
		p.reply()
		return
	}
	p.service.Node.Core.Log().Append(appends)
}

// joinCode converts a coordinator's error code to one that is valid in a version of Produce.
func joinCode(version, code int16) int16 {
	switch code {
	case errcode.CoordinatorLoadInProgress, errcode.CoordinatorNotAvailable, errcode.NotCoordinator:
		return errcode.NotEnoughReplicas // old clients also retry this code with the same batch
	case errcode.ConcurrentTransactions:
		if version < implicitJoinFrom {
			return errcode.NotEnoughReplicas
		}
	case errcode.ProducerFenced:
		return errcode.InvalidProducerEpoch
	case errcode.TransactionAbortable:
		if version < abortableFrom {
			return errcode.InvalidTxnState
		}
	}
	return code
}
