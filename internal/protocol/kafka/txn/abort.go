package txn

import (
	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
)

// Abort is an operator's request to abort an open transaction and fence its producer, as its timeout would.
// An Answer is sent once the decision is committed. Its code is InvalidTxnState if the transaction has ended or its
// outcome is already decided.
type Abort struct {
	Started core.Stamp // distinguishes it from the producer's later transactions, which may have the same epoch
}

// forceAbort decides about an Abort.
func (s *status) forceAbort(q *Abort, now core.Stamp, drawn int64) change {
	if s == nil || s.state != Ongoing || s.started != q.Started {
		return refuse(errcode.InvalidTxnState)
	}
	return s.fence(now, drawn)
}
