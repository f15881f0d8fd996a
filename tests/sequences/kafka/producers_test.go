//go:build full

package kafka

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core/record"
	"trine/tests/support/sequence"
)

// producer is an idempotent producer if its name is "i", and otherwise a transactional one. The producer "old" uses
// transaction version 1, and all others version 2. These options make it misbehave:
//
//	stale=true     uses the previous epoch, like a zombie or a delayed request
//	repeat=N       sends its Nth last batch again
//	skip=N         leaves a gap in the sequence numbers
//	unlisted=true  does not add the partition to a transaction of version 1
type producer struct {
	transaction       *string
	version1          bool
	current, previous *incarnation
}

// incarnation is the state of a producer in one epoch.
type incarnation struct {
	id    int64
	epoch int16
	next  map[route]int32
	sent  map[route][][]byte
}

func (p *producer) advance(id int64, epoch int16) {
	if p.current == nil || p.current.id != id || p.current.epoch != epoch {
		p.previous, p.current = p.current, &incarnation{id, epoch, map[route]int32{}, map[route][][]byte{}}
	}
}

func (p *producer) incarnation(c sequence.Command) *incarnation {
	if c.Bool("stale") && p.previous != nil {
		return p.previous
	}
	return p.current
}

func (p *producer) coordinator() route {
	if p.transaction == nil {
		return route{}
	}
	return route{transaction: *p.transaction}
}

// version returns the version of a request, given the first one that implies transaction version 2.
func (p *producer) version(first int16) int16 {
	if p.version1 {
		return first - 1
	}
	return first
}

// producer returns a producer, and initializes it at its first use.
func (s *session) producer(name string) *producer {
	if s.producers[name] == nil {
		p := &producer{version1: name == "old"}
		if name != "i" {
			p.transaction = new(s.prefix + name)
		}
		s.producers[name] = p
		s.requestProducerID(p, &incarnation{id: -1, epoch: -1})
	}
	return s.producers[name]
}

// initProducer runs "init PRODUCER [resume=true]". To resume is to ask for the next epoch, as after an error.
func (s *session) initProducer(c sequence.Command) {
	p, from := s.producer(c.Args[0]), &incarnation{id: -1, epoch: -1}
	if c.Bool("resume") {
		from = p.incarnation(c)
	}
	if c.Bool("resume") && p.transaction == nil {
		p.advance(p.current.id, p.current.epoch+1) // idempotent producers do this without the broker
	} else if s.requestProducerID(p, from) {
		s.printf("epoch=%d", p.current.epoch)
	} else if p.transaction != nil { // a refused request can still end the transaction
		s.printf("transaction %s", s.transactionState(p).State)
	}
}

func (s *session) requestProducerID(p *producer, from *incarnation) bool {
	request := &kmsg.InitProducerIDRequest{TransactionalID: p.transaction, TransactionTimeoutMillis: 900_000, ProducerID: from.id, ProducerEpoch: from.epoch}
	response := call[*kmsg.InitProducerIDResponse](s.client, p.coordinator(), 5, request)
	if s.succeeded(response.ErrorCode) {
		p.advance(response.ProducerID, response.ProducerEpoch)
	}
	return response.ErrorCode == 0
}

func (s *session) produceAs(p *producer, to route, batch []byte, c sequence.Command) {
	in := p.incarnation(c)
	if p.version1 && !c.Bool("unlisted") {
		request := &kmsg.AddPartitionsToTxnRequest{TransactionalID: *p.transaction, ProducerID: in.id, ProducerEpoch: in.epoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: to.topic, Partitions: []int32{to.partition}}}}
		s.succeeded(call[*kmsg.AddPartitionsToTxnResponse](s.client, p.coordinator(), 3, request).Topics[0].Partitions[0].ErrorCode)
	}
	if sent, back := in.sent[to], c.Int("repeat", 0); back > 0 && back <= len(sent) {
		s.sendBatch(to, sent[len(sent)-back], p.transaction, p.version(12))
		return
	}
	first := in.next[to] + int32(c.Int("skip", 0))
	record.SetProducer(batch, in.id, in.epoch, first, p.transaction != nil)
	if s.sendBatch(to, batch, p.transaction, p.version(12)) {
		in.next[to], in.sent[to] = first+int32(c.Int("count", 1)), append(in.sent[to], batch)
	} else if p.transaction != nil {
		s.printf("in transaction: %t", slices.ContainsFunc(s.transactionState(p).Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
			return t.Topic == to.topic && slices.Contains(t.Partitions, to.partition)
		}))
	}
}

// sendOffset runs "send-offset TOPIC/PARTITION by=PRODUCER offset=N [member=MEMBER]".
func (s *session) sendOffset(c sequence.Command) {
	p, to := s.producer(c.Options["by"]), s.partition(c.Args[0])
	in := p.incarnation(c)
	if p.version1 {
		request := &kmsg.AddOffsetsToTxnRequest{TransactionalID: *p.transaction, ProducerID: in.id, ProducerEpoch: in.epoch, Group: s.group().group}
		s.succeeded(call[*kmsg.AddOffsetsToTxnResponse](s.client, p.coordinator(), 3, request).ErrorCode)
	}
	request := &kmsg.TxnOffsetCommitRequest{TransactionalID: *p.transaction, ProducerID: in.id, ProducerEpoch: in.epoch,
		Group: s.group().group, Generation: -1, Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: to.topic,
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: to.partition, Offset: int64(c.Int("offset", 0)), LeaderEpoch: -1}}}}}
	if m := s.members[c.Options["member"]]; m != nil && m.generation > 0 {
		request.MemberID, request.InstanceID, request.Generation = m.id, m.instance, m.generation
	}
	s.succeeded(call[*kmsg.TxnOffsetCommitResponse](s.client, s.group(), p.version(5), request).Topics[0].Partitions[0].ErrorCode)
}

// endTransaction runs "end PRODUCER commit=true|false", and waits until the markers are written.
func (s *session) endTransaction(c sequence.Command) {
	p := s.producer(c.Args[0])
	in := p.incarnation(c)
	request := &kmsg.EndTxnRequest{TransactionalID: *p.transaction, ProducerID: in.id, ProducerEpoch: in.epoch, Commit: c.Bool("commit")}
	response := call[*kmsg.EndTxnResponse](s.client, p.coordinator(), p.version(5), request)
	if s.succeeded(response.ErrorCode) && !p.version1 {
		p.advance(response.ProducerID, response.ProducerEpoch)
		s.printf("epoch=%d", response.ProducerEpoch)
	}
	s.transactionState(p)
}

// transactionState returns the state of a producer's transaction, once it has no markers to write.
func (s *session) transactionState(p *producer) (state kmsg.DescribeTransactionsResponseTransactionState) {
	request := &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{*p.transaction}}
	eventually(func() error {
		state = call[*kmsg.DescribeTransactionsResponse](s.client, p.coordinator(), 0, request).TransactionStates[0]
		if strings.HasPrefix(state.State, "Prepare") {
			return fmt.Errorf("the transaction remains in the state %s", state.State)
		}
		return nil
	})
	return state
}

// describeTransaction runs "transaction PRODUCER". It omits the partition of __consumer_offsets, which depends on the prefix.
func (s *session) describeTransaction(c sequence.Command) {
	state := s.transactionState(s.producer(c.Args[0]))
	var partitions []string
	for _, t := range state.Topics {
		for _, p := range t.Partitions {
			if t.Topic == "__consumer_offsets" {
				partitions = append(partitions, "offsets")
			} else {
				partitions = append(partitions, fmt.Sprint(t.Topic, "/", p))
			}
		}
	}
	slices.Sort(partitions)
	if s.succeeded(state.ErrorCode) {
		s.printf("%s epoch=%d %v", state.State, state.ProducerEpoch, partitions)
	}
}
