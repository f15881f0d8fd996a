package produce

import (
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/recordbatch"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/auth"
	"trine/internal/util/memory"
)

// reserve waits for the memory to decompress the batches, and then validates them. syncErr is the error that has kept this
// node from updating its metadata.
func (p *request) reserve(syncErr error) {
	account, cost := p.Client().Memory(), p.validationCost()
	if reserved, ok := account.TryReserve(memory.Conversion, cost); ok {
		p.validate(reserved, syncErr)
		return
	}
	p.Pause(true)
	account.Wait(memory.Conversion, cost, cost, func(reserved memory.Reservation) {
		resumed := p.TryResume(func() {
			p.Pause(false)
			p.validate(reserved, syncErr)
		})
		if !resumed {
			reserved.Release()
		}
	})
}

// validationCost returns the memory that it takes to validate the remaining batches, one at a time.
func (p *request) validationCost() int {
	largest, kept := 0, 0
	if p.underestimated {
		largest = record.UnpackedMax
	}
	for i := p.validated; i < len(p.batches); i++ {
		if b := &p.batches[i]; b.partition != nil && !b.denied {
			working, output := recordbatch.ValidationCost(b.data, &b.topic.Settings)
			largest, kept = max(largest, working), kept+output
		}
	}
	return largest + kept
}

// validate validates the remaining batches, releases the reservation, and appends the valid batches.
func (p *request) validate(reserved memory.Reservation, syncErr error) {
	defer reserved.Release()
	if p.forward(syncErr) {
		return
	}
	coder, now := recordbatch.GetCoder(), p.Now()
	p.unpackedMax, p.underestimated = min(max(reserved.Bytes(), 1), record.UnpackedMax), false
	for ; p.validated < len(p.batches); p.validated++ {
		b := &p.batches[p.validated]
		if !b.decided {
			b.code, b.message = p.check(b, coder, now, syncErr)
		}
		if p.underestimated {
			break
		}
		if b.code != errcode.None {
			b.data = nil // it may have been decompressed
		}
	}
	p.unpackedMax = 0
	recordbatch.PutCoder(coder)
	reserved.Release()
	if p.underestimated {
		p.reserve(syncErr)
		return
	}
	p.append()
}

// check validates one batch, and returns its error code and message.
func (p *request) check(b *batch, coder *record.Coder, now core.Now, syncErr error) (code int16, message string) {
	switch {
	case p.acks < -1 || p.acks > 1:
		return errcode.InvalidRequiredAcks, ""
	case b.denied:
		return errcode.TopicAuthorizationFailed, ""
	case b.partition == nil && syncErr != nil:
		return errcode.NotLeaderForPartition, ""
	case b.topic == nil && p.Version >= topicIDsFrom:
		return errcode.UnknownTopicID, ""
	case b.partition == nil:
		return errcode.UnknownTopicOrPartition, ""
	case b.topic.Internal():
		return errcode.InvalidTopicException, "Cannot produce to an internal topic."
	}
	if b.stream = b.partition.Stream.Load(); b.stream == nil {
		return errcode.NotLeaderForPartition, ""
	}
	if p.ambiguousProducer(b) {
		return errcode.InvalidRecord, "The producer ID may also be in use on the cluster that this topic was copied from. Restart the producer."
	}
	p.Client().Uses(b.stream)
	v := recordbatch.Validate{Bytes: b.data, Version: p.Version, To: b.stream.Name[len(topics.StreamPrefix):], UnpackedMax: p.unpackedMax,
		Txn: p.transactionalID != nil && p.Client().Asker().May(auth.Write, auth.Transaction, *p.transactionalID)}
	b.appendTime, code, message = v.Judge(coder, &b.topic.Settings, now.Wall)
	if v.NeedsMemory {
		p.underestimated = true
	} else {
		b.data, b.recordErrors = v.Bytes, v.Faults
	}
	return code, message
}

// ambiguousProducer reports whether a batch could be mistaken for one that a link has copied from another cluster.
// Only the IDs that releases before 0.4.0 have issued can be ambiguous.
func (p *request) ambiguousProducer(b *batch) bool {
	if b.stream.InitialRole != core.RoleFollowing {
		return false
	}
	h, err := record.Parse(b.data)
	if err != nil || h.Magic != record.MagicNow || h.Producer < 0 || h.Producer >= interop.SequentialProducerIDs {
		return false
	}
	count, since := interop.AmbiguousProducerIDs(p.service.Node.Cluster().Get)
	return h.Producer < count && (b.stream.Created > since || p.service.migrates(b.topic))
}
