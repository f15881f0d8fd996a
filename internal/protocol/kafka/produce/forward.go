package produce

import (
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/recordbatch"
	"trine/internal/protocol/kafka/topics"
)

// Forwarder sends batches to the Kafka clusters from which links migrate topics.
type Forwarder interface {
	// Covers reports whether a link has created a topic. It does not block.
	Covers(topic string) bool
	// Forward sends batches to the clusters that their topics follow, and sets their results.
	Forward(batches []*ForwardedBatch, acks int16, timeoutMs int32)
}

// SetForwarder must be called before the first request.
func (s *Service) SetForwarder(f Forwarder) { s.forwarder = f }

func (s *Service) migrates(t *topics.Topic) bool {
	return s.forwarder != nil && s.forwarder.Covers(t.Name)
}

// ForwardedBatch is a produced batch for a topic that follows another cluster.
type ForwardedBatch struct {
	Topic     string
	Partition int32
	Batch     []byte

	// Forwarder.Forward sets the result.
	Local   bool // the topic was cut over in the meantime, so the batch must be appended here
	Code    int16
	Message string
	Base    core.Offset
	Start   core.Offset
	Stamp   core.Stamp
}

// forward sends the batches for following topics to their source, and then continues with the others. It reports false if
// there is nothing to send. The connection's next request waits, which keeps the producer's order, also across a cutover.
func (p *request) forward(syncErr error) bool {
	if p.forwarded || p.service.forwarder == nil {
		return false
	}
	var sent []*ForwardedBatch
	var batches []*batch
	for i := range p.batches {
		if b := &p.batches[i]; b.partition != nil && b.topic.Following() && p.service.migrates(b.topic) && p.checkForwarded(b, syncErr) {
			sent = append(sent, &ForwardedBatch{Topic: b.topic.Name, Partition: b.index, Batch: b.data})
			batches = append(batches, b)
		}
	}
	if len(sent) == 0 {
		return false
	}
	p.forwarded = true
	p.Pause(true)
	go p.Protect(func() { // ends within the request's timeout
		p.service.forwarder.Forward(sent, p.acks, p.timeoutMs)
		p.Resume(func() {
			for i, result := range sent {
				if b := batches[i]; !result.Local {
					b.decided, b.data, b.code, b.message = true, nil, result.Code, result.Message
					b.baseOffset, b.logStart, b.appendTime = result.Base, result.Start, result.Stamp
				}
			}
			p.Pause(false)
			p.reserve(syncErr)
		})
	})
	return true
}

// checkForwarded authorizes and validates a batch for a following topic, and reports whether to forward it.
func (p *request) checkForwarded(b *batch, syncErr error) bool {
	// The source sets the append time and the codec, and would refuse a batch that has an append time already.
	local, unmodified := b.topic, *b.topic
	unmodified.Settings.AppendTime, unmodified.Settings.Producers = false, true
	coder := recordbatch.GetCoder()
	b.topic = &unmodified
	b.code, b.message = p.check(b, coder, p.Now(), syncErr)
	b.topic = local
	recordbatch.PutCoder(coder)
	if h, _ := record.Parse(b.data); b.code == errcode.None && h.Transactional() {
		b.code, b.message = errcode.NotEnoughReplicas,
			"The topic follows another cluster, and accepts transactions only after `trine link cutover`."
	}
	b.decided = b.code != errcode.None
	return !b.decided
}
