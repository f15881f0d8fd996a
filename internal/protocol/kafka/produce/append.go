package produce

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/topics"
)

// TooManyProducersReason explains why a partition refuses a new producer. Its argument is the topic's name.
const TooManyProducersReason = "topic %q has no memory for another idempotent producer; " +
	"reuse producers, lower " + settings.ProducerExpiration + " or raise --memory-max"

// append passes the valid batches to the log in one call.
func (p *request) append() {
	appends := p.oneAppend[:0]
	if len(p.batches) > 1 {
		appends = make([]core.Append, 0, len(p.batches))
	}
	for i := range p.batches {
		b := &p.batches[i]
		if !b.decided && b.code == errcode.None {
			if b.code = p.prepare(b); b.code == errcode.None {
				appends = append(appends, p.newAppend(i))
			}
		}
		p.Failed = p.Failed || b.code != errcode.None
	}
	if p.acks == 0 {
		p.appendUnacknowledged(appends)
		return
	}
	if p.appending = len(appends); p.appending == 0 {
		p.Reply(p)
		return
	}
	p.service.Node.Core.Log().Append(appends)
	if p.mayAwaitCoordinator() {
		p.blocksNext = true
		p.BlockNext(true)
		return
	}
	p.StartNext()
}

// prepare reads the header of a valid batch. It returns an error for a batch with acks=0 that might fail unnoticed.
func (p *request) prepare(b *batch) int16 {
	if p.acks == 0 && b.stream.Role != core.RoleOwn {
		return errcode.NotEnoughReplicas
	}
	if err := p.applyLimits(b); err != nil {
		b.noMemory, b.message = true, err.Error()
		return errcode.NotEnoughReplicas // every client retries it, and knows that the batch was not stored
	}
	h, err := record.Parse(b.data)
	if err != nil {
		return errcode.None
	}
	b.size, b.count = int32(len(b.data)), h.Count
	if h.Transactional() {
		b.txn = transaction{active: true, producer: h.Producer, epoch: h.ProducerEpoch,
			append: core.TxnAppend{Marker: -1, Strict: p.Version >= implicitJoinFrom}}
		if p.acks == 0 { // the producer would not learn that the batch is not part of its transaction
			return errcode.InvalidRequiredAcks
		}
	}
	return errcode.None
}

// applyLimits throttles the connection, or returns an error, if the tenant of a batch's topic has reached a limit.
func (p *request) applyLimits(b *batch) (err error) {
	limiter := p.service.Node.Limits
	if !limiter.Active() {
		return nil
	}
	var pause core.Time
	if p.acks == 0 {
		pause, err = limiter.AdmitUnacknowledged(p.Now().Mono, b.stream.ID, len(b.data))
	} else if err = limiter.CheckWrite(b.stream.ID); err == nil {
		pause = limiter.Charge(p.Now().Mono, b.stream.ID, len(b.data))
	}
	p.Throttle(pause)
	return err
}

// newAppend returns the append for a batch. Its token is the batch's position in the request.
func (p *request) newAppend(i int) core.Append {
	b := &p.batches[i]
	a := core.Append{Stream: b.stream.ID, Origin: core.OriginClient, Ack: core.AckCommit, Batch: b.data,
		Here:    !p.Client().Local(), // a local client cannot connect to the leader, so its batch is forwarded
		WaitMax: core.Time(max(p.timeoutMs, 0)) * core.Millisecond, To: p, Token: uint64(i)}
	switch {
	case b.txn.active: // it is always committed, because its transaction could otherwise commit without it
		a.Txn = &b.txn.append
	case p.acks == 0:
		a.Ack = core.AckNone
	case p.acks == 1:
		a.Ack = core.AckLeader
	}
	// As in Kafka, an explicit flush.messages=1 applies whatever acks is.
	a.Flush = a.Ack != core.AckCommit && b.stream.Policy.Flush == core.FlushEach && !b.topic.Settings.FlushesByDefault
	return a
}

// appendUnacknowledged finishes a request with acks=0. Its producer cannot be told that the leader has changed, so the
// batches are forwarded. If tiered storage may throttle a stream, its batch counts against the connection until the leader
// has accepted it, because the producer notices only that the connection is not read.
func (p *request) appendUnacknowledged(appends []core.Append) {
	node := p.service.Node
	p.Silent = true
	for i := range appends {
		a := &appends[i]
		b := &p.batches[a.Token]
		node.Traffic.In(b.stream.ID, int(b.count), int(b.size))
		a.To, a.Here = nil, false
		if tier := &b.stream.Keep.Tier; tier.Upload && (tier.LocalBytes > 0 || tier.LocalMs > 0) {
			a.To, a.Token = unacknowledged{p.Request}, uint64(len(a.Batch))
			p.AddUnanswered(len(a.Batch))
		}
	}
	if len(appends) > 0 {
		node.Core.Log().Append(appends)
	}
	if !p.Failed {
		p.Reply(p)
		return
	}
	for i := range p.batches {
		if b := &p.batches[i]; b.code != errcode.None {
			node.Log.Debug("record batch rejected", "topic", b.topic.NameOr(""), "code", b.code)
		}
	}
	p.RecordRefusal(p.Refusal())
	p.Close()
}

// unacknowledged receives the results of appends with acks=0. Their token is the size of the batch.
type unacknowledged struct{ r *conn.Request }

func (u unacknowledged) Appended(size uint64, _ core.Appended, _ error) {
	u.r.Resume(func() { u.r.AddUnanswered(-int(size)) })
}

// Appended receives the result of an append, on the event loop.
func (p *request) Appended(token uint64, result core.Appended, err error) {
	p.Resume(func() {
		b := &p.batches[token]
		if core.KindOf(err) == core.NotBegun {
			b.txn.append.Marker = result.Base
			p.mustJoin = append(p.mustJoin, int(token))
		} else {
			p.setResult(b, result, err)
		}
		p.appending--
		switch {
		case p.appending > 0:
		case len(p.mustJoin) > 0:
			p.join()
		default:
			p.reply()
		}
	})
}

func (p *request) setResult(b *batch, result core.Appended, err error) {
	s := p.service
	if err == nil && result.Base < 0 {
		// The sequence is old, and matches none of the producer's last batches. These may be other records under a reused
		// sequence, which were not appended.
		err = &core.Error{Op: "append", Kind: core.OutOfOrder}
	}
	if err == nil {
		b.baseOffset, b.logStart = result.Base, result.Start
		if b.txn.active && p.blocksNext { // the transaction's next batches need not wait
			s.Transactions.Began(b.stream.ID, b.txn.producer, b.txn.epoch)
		}
		s.Node.Traffic.In(b.stream.ID, int(b.count), int(b.size))
		s.Node.Traffic.Committed(p.Now().Mono - p.Received)
	} else {
		p.setError(b, err)
	}
	s.Expiry.CheckMemory(p.Received)
	b.data = nil
}

func (p *request) setError(b *batch, err error) {
	stream := b.partition.Stream.Load()
	underReplicated := stream != nil && stream.InSyncCount() < stream.Policy.MinInSync
	p.Failed, b.appendTime = true, -1
	b.code = AppendCode(p.Version, err, b.txn.active, underReplicated)
	switch {
	case core.KindOf(err) == core.NotWritable:
		b.message = fmt.Sprintf(topics.ReadOnlyReason, b.topic.Name)
	case errcode.ProducersFull(err):
		b.noMemory, b.message = true, fmt.Sprintf(TooManyProducersReason, b.topic.Name)
	case errcode.LeaderMayHaveMoved(err):
		b.leader, b.leaderEpoch = topics.LeaderHint(p.service.Node.ID(), err, stream)
	}
}

// AppendCode is like errcode.ForProduce, for a batch that may conflict with a transaction.
func AppendCode(version int16, err error, transactional, underReplicated bool) int16 {
	switch {
	case core.KindOf(err) != core.Conflict:
		return errcode.ForProduce(err, underReplicated)
	case transactional:
		return joinCode(version, errcode.ConcurrentTransactions) // the previous transaction has no marker yet
	}
	return errcode.InvalidTxnState // a plain batch during a transaction
}
