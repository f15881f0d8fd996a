package produce

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"trine/internal/core"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/failover"
	"trine/internal/protocol/kafka/producers"
	"trine/internal/protocol/kafka/recordbatch"
	"trine/internal/protocol/kafka/report"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/protocol/kafka/txn/driver"
	"trine/internal/service/auth"
)

// Config has the dependencies of a Service.
type Config struct {
	Node         *env.Node
	Topics       *topics.Registry
	Transactions *driver.Desk
	Expiry       *producers.Expiry
}

// Service handles Produce requests.
type Service struct {
	Config
	forwarder Forwarder // may be nil
}

// request is a Produce request in progress, and also its response.
type request struct {
	*conn.Request
	service *Service

	transactionalID *string
	acks            int16
	timeoutMs       int32
	topics          []topicRange
	batches         []batch
	throttleMs      int32

	validated      int  // the number of batches that have been validated
	unpackedMax    int  // see recordbatch.Validate
	underestimated bool // the next batch needs more memory than its headers say
	forwarded      bool // the batches for following topics have been sent to their source

	appending  int   // the number of appends without a result
	mustJoin   []int // the batches whose transaction has not begun in their partition
	joinRounds int
	blocksNext bool // the connection's next request waits for the response

	// These save allocations in a request with one batch.
	oneTopic  [1]topicRange
	oneBatch  [1]batch
	oneAppend [1]core.Append
}

// topicRange is one topic of a request, whose batches are request.batches[from:to].
type topicRange struct {
	name     string   // before version 13
	id       [16]byte // from version 13
	from, to int
}

// batch is the record batch for one partition, and its result.
type batch struct {
	index       int32
	data        []byte // nil once it is no longer needed
	size, count int32  // its bytes and records as appended
	topic       *topics.Topic
	partition   *topics.Partition
	stream      *core.Stream
	txn         transaction

	denied   bool // the client may not write to the topic
	decided  bool // its topic follows another cluster, and it has its result
	noMemory bool // a replica has no memory for the producer

	code         int16
	message      string
	recordErrors []recordbatch.Fault
	baseOffset   core.Offset
	appendTime   core.Stamp
	logStart     core.Offset
	leader       core.NodeID // the hint for NOT_LEADER_OR_FOLLOWER
	leaderEpoch  core.Epoch
}

// Produce handles Produce, which appends a record batch to each of several partitions. The client needs Write on each topic.
//
// Before version 3, the records are in the old message format, and are converted. Version 3 adds transactions, version 8
// errors for single records, and version 10 the current leader after an error. From version 12, a partition joins a
// transaction with its first batch. Version 13 names topics by ID.
func (s *Service) Produce(r *conn.Request) error {
	p := &request{Request: r, service: s}
	if err := p.decode(r.TakeBody()); err != nil {
		return err
	}
	r.TrackProduce(p.acks)
	if p.resolve() {
		p.reserve(nil)
		return nil
	}
	r.BlockNext(true)
	r.SyncMetadata(false, func(syncErr error) {
		r.BlockNext(false)
		p.resolve()
		p.reserve(syncErr)
	})
	return nil
}

// resolve looks up the partitions and the permissions. It reports false if this node does not know a partition.
func (p *request) resolve() bool {
	registry, known := p.service.Topics, true
	for i := range p.topics {
		t := &p.topics[i]
		var topic *topics.Topic
		if p.Version >= topicIDsFrom {
			topic = registry.GetByID(t.id)
		} else {
			topic = registry.Get(t.name)
		}
		denied := p.Client().DeniedTopic(auth.Write, topic.NameOr(t.name))
		for j := t.from; j < t.to; j++ {
			b := &p.batches[j]
			b.topic, b.partition, b.denied = topic, topic.Partition(b.index), denied
			known = known && (denied || b.partition != nil)
		}
	}
	return known
}

// reply sends the response, and lets the next request start.
func (p *request) reply() {
	if p.Failed && p.awaitSuccessor() {
		return
	}
	if p.blocksNext {
		p.BlockNext(false)
	}
	p.Reply(p)
}

// awaitSuccessor delays the response to a request that has failed because this node is giving up a partition, until it
// can name the new leader. It reports whether the response has to wait.
func (p *request) awaitSuccessor() bool {
	self, wait := p.service.Node.ID(), false
	for i := range p.batches {
		b := &p.batches[i]
		if b.code != errcode.NotLeaderForPartition || b.leader != 0 || b.partition == nil {
			continue
		}
		switch s := b.partition.Stream.Load(); {
		case s == nil || !s.NeedsLease():
		case s.Leader != 0 && s.Leader != self:
			b.leader, b.leaderEpoch = s.Leader, s.Epoch
		default:
			wait = true
		}
	}
	if !wait || p.Now().Mono-p.Received >= failover.ElectionWait || p.Client().Stopping() {
		return false
	}
	p.ResumeAfter(failover.ElectionPoll, p.reply)
	return true
}

// Refusal returns the first refusal of a batch, for the event log.
func (p *request) Refusal() report.Refusal {
	for _, t := range p.topics {
		for i := t.from; i < t.to; i++ {
			b := &p.batches[i]
			if b.code == errcode.None || report.RefusalName(b.code) == "" && !b.noMemory {
				continue
			}
			refusal := report.Refusal{Resource: b.topic.NameOr(t.name), Reason: kerr.TypedErrorForCode(b.code).Message, Code: b.code}
			switch {
			case b.message != "":
				refusal.Reason += ": " + b.message
			case b.denied:
				refusal.Missing = report.Need(auth.Write, auth.Queue, refusal.Resource)
			case b.code == errcode.TransactionalIDAuthorizationFailed && p.transactionalID != nil:
				refusal.Missing = report.Need(auth.Write, auth.Transaction, *p.transactionalID)
			}
			if t.name != "" { // a client that sent only the ID must not learn the name
				refusal.AddMessage = func(text string) { b.message = text }
			}
			return refusal
		}
	}
	return report.Refusal{}
}
