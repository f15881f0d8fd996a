package kafka

import (
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/recordbatch"
	"trine/internal/service/auth"
)

// coders are what batches are looked into with. One holds the state of codecs,
// too much for every connection to have its own.
var coders = sync.Pool{New: func() any { return new(record.Coder) }}

// produce begins a Produce request: every partition's batch is judged here, at
// the door, and handed to the core in one call.
func produce(c *Conn, r *request) error {
	p := &producing{}
	if err := readProduce(r, p); err != nil {
		return err
	}
	r.body = nil
	c.trackProduce(p.acks)
	if p.resolve() {
		p.begin(nil)
		return nil
	}
	c.held = true
	c.certain(false, func(err error) {
		c.held = false
		p.resolve()
		p.begin(err)
	})
	return nil
}

// resolve finds the partitions; false where one is not known here.
func (p *producing) resolve() bool {
	ts, sure := p.r.c.f.topics, true
	for i := range p.topics {
		t := &p.topics[i]
		var found *topic
		if p.r.version >= 13 {
			found = ts.getID(t.id)
		} else {
			found = ts.get(t.name)
		}
		denied := p.r.c.denies(auth.Write, t.name, found)
		for j := t.from; j < t.to; j++ {
			part := &p.parts[j]
			part.topic, part.p, part.denied = found, found.part(part.index), denied
			sure = sure && (denied || part.p != nil)
		}
	}
	return sure
}

// submit appends the valid batches.
func (p *producing) submit() {
	c := p.r.c
	ack := core.AckCommit
	switch p.acks {
	case 0:
		ack = core.AckNone
	case 1:
		ack = core.AckLeader
	}
	appends := p.oneAppend[:0]
	if len(p.parts) > 1 {
		appends = make([]core.Append, 0, len(p.parts))
	}
	for i := range p.parts {
		part := &p.parts[i]
		if p.r.failed = p.r.failed || part.code != errcode.None; part.decided || part.code != errcode.None {
			continue
		}
		if p.acks == 0 && part.stream.Role != core.RoleOwn { // closing the connection is the only way to tell
			part.code, p.r.failed = errcode.NotEnoughReplicas, true
			continue
		}
		part.weigh()
		if p.transact(part); part.transacts.is && p.acks == 0 { // nobody would hear that it is no part of its transaction
			part.code, p.r.failed = errcode.InvalidRequiredAcks, true
			continue
		}
		appends = append(appends, p.append(i, ack))
	}
	p.open = len(appends)
	if p.acks == 0 {
		p.r.silent = true
		for i := range appends {
			c.f.countIn(&p.parts[appends[i].Token])
			c.sendUnanswered(&appends[i], p.parts[appends[i].Token].stream)
		}
		p.open = 0
	}
	if len(appends) > 0 {
		c.f.core.Log().Append(appends)
	}
	if p.acks == 0 && p.r.failed {
		p.disconnect()
		return
	}
	if p.open == 0 {
		p.r.reply(p)
		return
	}
	if !p.mayBegin() {
		c.held, p.holds = true, true // what comes next belongs behind what waits for the coordinator
		return
	}
	c.advance() // the next may begin
}

// disconnect closes the connection, which is the only way to tell a producer with acks=0 that a batch was rejected.
func (p *producing) disconnect() {
	c := p.r.c
	for i := range p.parts {
		if code := p.parts[i].code; code != errcode.None {
			c.f.log.Debug("record batch rejected", "topic", p.topicName(&p.parts[i]), "code", code)
		}
	}
	p.r.report(p.refusal())
	c.w.End(nil)
}

// sendUnanswered prepares an append with acks=0. Its producer cannot be told that the leader has changed, so it is
// forwarded. If tiered storage may throttle the stream, the batch counts against the connection until the leader has
// accepted it, because the producer notices only that the connection is not read.
func (c *Conn) sendUnanswered(a *core.Append, s *core.Stream) {
	a.To, a.Here = nil, false
	if tier := &s.Keep.Tier; tier.Upload && (tier.LocalBytes > 0 || tier.LocalMs > 0) {
		a.To, a.Token = unanswered{c}, uint64(len(a.Batch))
		c.w.Owe(len(a.Batch))
	}
}

// unanswered receives the outcomes of appends with acks=0. Their token is the size of the batch.
type unanswered struct{ c *Conn }

func (u unanswered) Appended(size uint64, _ core.Appended, _ error) {
	u.c.later(func() { u.c.w.Owe(-int(size)) })
}

// append is what the core is asked for a part.
func (p *producing) append(i int, ack core.Ack) core.Append {
	part := &p.parts[i]
	_, local := p.r.c.w.(localWire) // its caller cannot connect to the leader, so the batch is forwarded
	a := core.Append{Stream: part.stream.ID, Origin: core.OriginClient, Ack: ack, Batch: part.batch, Here: !local,
		WaitMax: core.Time(max(p.timeoutMs, 0)) * core.Millisecond, To: p, Token: uint64(i)}
	if part.transacts.is {
		a.Txn, a.Ack = &part.transacts.as, core.AckCommit // its end would not know of what is lost
	}
	return a
}

func (p *producing) topicName(part *produced) string {
	if part.topic != nil {
		return part.topic.name
	}
	return ""
}

// judge gives the code with which a part's batch is refused, and why.
func (p *producing) judge(part *produced, coder *record.Coder, now core.Now,
	unsure error) (int16, string) {
	switch {
	case p.acks < -1 || p.acks > 1:
		return errcode.InvalidRequiredAcks, ""
	case part.denied:
		return errcode.TopicAuthorizationFailed, ""
	case part.p == nil && unsure != nil:
		return errcode.NotLeaderForPartition, ""
	case part.p == nil && part.topic == nil && p.r.version >= 13:
		return errcode.UnknownTopicID, ""
	case part.p == nil:
		return errcode.UnknownTopicOrPartition, ""
	case p.txn != nil && !p.r.c.f.transacts():
		return errcode.TransactionalIDAuthorizationFailed, noTransactions
	case part.topic.internal():
		return errcode.InvalidTopicException, "Cannot produce to an internal topic."
	}
	if part.stream = part.p.stream.Load(); part.stream == nil {
		return errcode.NotLeaderForPartition, ""
	}
	if p.ambiguousProducer(part) {
		return errcode.InvalidRecord, ambiguousProducerMessage
	}
	p.r.c.uses(part.stream)
	b := recordbatch.Validate{Bytes: part.batch, Version: p.r.version, Txn: p.txn != nil && p.r.c.mayTransact(*p.txn),
		To: part.stream.Name[len(streamPrefix):], UnpackedMax: p.unpackedMax}
	part.stamp, part.code, part.why = b.Judge(coder, &part.topic.settings, now.Wall)
	if b.NeedsMemory {
		p.underestimated = true
	} else {
		part.batch, part.faults = b.Bytes, b.Faults
	}
	return part.code, part.why
}

// Appended is told an outcome, by the node's loop.
func (p *producing) Appended(token uint64, a core.Appended, err error) {
	p.r.c.later(func() {
		part := &p.parts[token]
		s := part.p.stream.Load()
		if core.KindOf(err) == core.NotBegun {
			part.transacts.as.Marker = a.Base
			p.begins = append(p.begins, int(token))
			p.ended()
			return
		}
		if err == nil && a.Base < 0 {
			// The sequence is old, and matches none of the producer's last batches. These may be other records
			// under a reused sequence, which were not appended.
			err = &core.Error{Op: "append", Kind: core.OutOfOrder}
		}
		if err == nil {
			part.base, part.start = a.Base, a.Start
			if t := &part.transacts; t.is && p.holds { // those that follow need not wait
				p.r.c.f.transactions.Began(part.stream.ID, t.producer, t.epoch)
			}
			p.r.c.f.countIn(part)
			p.r.c.f.cfg.Traffic.Committed(p.r.c.w.Now().Mono - p.r.began)
		} else {
			p.r.failed = true
			fewer := s != nil && s.InSyncCount() < s.Policy.MinInSync
			part.code = p.appendCode(part, err, fewer)
			part.stamp = -1
			if core.KindOf(err) == core.NotWritable {
				part.why = fmt.Sprintf(readOnlyReason, part.topic.name)
			}
			if producersFull(err) {
				part.noMemory = true
				part.why = fmt.Sprintf(tooManyProducersReason, part.topic.name)
			}
			if leaderMayHaveMoved(err) {
				part.leader, part.epoch = p.r.c.f.leaderOf(err, s)
			}
		}
		p.r.c.f.checkProducerMemory(p.r.began)
		part.batch = nil
		p.ended()
	})
}

// ended counts a part that has an outcome for now.
func (p *producing) ended() {
	p.open--
	switch {
	case p.open > 0:
	case len(p.begins) > 0:
		p.join()
	default:
		p.done()
	}
}

// done answers the request, and lets the next begin.
func (p *producing) done() {
	if p.r.failed && p.awaitSuccessor() {
		return
	}
	if p.holds {
		p.r.c.held = false
	}
	p.r.reply(p)
}

// leaderOf gives who leads, from an error or from what is known of the stream. It is
// not this node, which has just said so.
func (f *Front) leaderOf(err error, s *core.Stream) (core.NodeID, core.Epoch) {
	if e, ok := err.(*core.Error); ok && e.Kind == core.NotLeader && e.Leader != 0 && e.Epoch != 0 {
		return e.Leader, e.Epoch
	}
	if s == nil || s.Leader == f.core.Self().Node {
		return 0, 0
	}
	return s.Leader, s.Epoch
}

// initProducerID gives a producer its id.
func (c *Conn) initProducerID(r *request, q *kmsg.InitProducerIDRequest) {
	a := answerTo[*kmsg.InitProducerIDResponse](q)
	a.ProducerID, a.ProducerEpoch = -1, -1
	if q.TransactionalID != nil {
		c.initTransactions(r, q, a)
		return
	}
	answer := func(id int64, err error) {
		if err != nil {
			a.ErrorCode = errcode.CoordinatorLoadInProgress // clients ask again
		} else {
			a.ProducerID, a.ProducerEpoch = id, 0
		}
		r.reply(a)
	}
	id, ok := c.f.ids.Take(func(id int64, err error) { c.later(func() { answer(id, err) }) })
	if ok {
		answer(id, nil)
	}
}
