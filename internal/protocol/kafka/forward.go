package kafka

import (
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/errcode"
)

// ForwardedBatch is a produced batch for a topic that follows another cluster.
type ForwardedBatch struct {
	Topic     string
	Partition int32
	Batch     []byte

	// Migration.Forward sets the result.
	Local   bool // the topic was cut over in the meantime, so the batch must be appended here
	Code    int16
	Message string
	Base    core.Offset
	Start   core.Offset
	Stamp   core.Stamp
}

// forwards reports whether a part's batch goes to the source of a link.
func (p *producing) forwards(part *produced) bool {
	m := p.r.c.f.migration
	return m != nil && part.p != nil && part.topic.following() && m.Covers(part.topic.name)
}

// forward sends the batches for following topics to their source, and then calls begin for the others. It reports
// false if there is nothing to send. The connection's next request waits, which keeps the producer's order, also
// across a cutover.
func (p *producing) forward(unsure error) bool {
	if p.forwarded {
		return false
	}
	var batches []*ForwardedBatch
	var parts []*produced
	for i := range p.parts {
		if part := &p.parts[i]; p.forwards(part) && p.judgeForwarded(part, unsure) {
			batches = append(batches, &ForwardedBatch{Topic: part.topic.name, Partition: part.index, Batch: part.batch})
			parts = append(parts, part)
		}
	}
	if len(batches) == 0 {
		return false
	}
	c := p.r.c
	p.forwarded, c.held = true, true
	c.w.Hold(true)
	go func() { // ends within the request's timeout
		defer socket.CloseOnPanic(c.w)
		c.f.migration.Forward(batches, p.acks, p.timeoutMs)
		c.later(func() {
			for i, b := range batches {
				if part := parts[i]; !b.Local {
					part.decided, part.batch = true, nil
					part.code, part.why, part.base, part.start, part.stamp = b.Code, b.Message, b.Base, b.Start, b.Stamp
				}
			}
			c.held = false
			c.w.Hold(c.muted != 0)
			p.begin(unsure)
		})
	}()
	return true
}

// judgeForwarded authorizes and validates a batch for a following topic, and reports whether to forward it.
func (p *producing) judgeForwarded(part *produced, unsure error) bool {
	// The source sets the append time and the codec, and would refuse a batch that has an append time already.
	local, unmodified := part.topic, *part.topic
	unmodified.settings.AppendTime, unmodified.settings.Producers = false, true
	coder := coders.Get().(*record.Coder)
	part.topic = &unmodified
	part.code, part.why = p.judge(part, coder, p.r.c.w.Now(), unsure)
	part.topic = local
	putCoder(coder)
	if h, _ := record.Parse(part.batch); part.code == errcode.None && h.Transactional() {
		part.code, part.why = errcode.NotEnoughReplicas,
			"The topic follows another cluster, and accepts transactions only after `trine link cutover`."
	}
	part.decided = part.code != errcode.None
	return !part.decided
}
