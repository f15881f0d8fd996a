package kafka

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"trine/internal/core"
	"trine/internal/protocol/kafka/fetchsession"
	"trine/internal/protocol/kafka/recordbatch"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/wire"
)

// producing is a Produce request that was read, and what becomes of it. It is
// told the outcomes of its appends: its parts' numbers are their tokens.
type producing struct {
	r         *request
	txn       *string
	acks      int16
	timeoutMs int32
	topics    []producedTopic
	parts     []produced
	open      int   // parts without an outcome
	begins    []int // parts whose transaction has not begun in their partition
	rounds    int   // of asking its coordinator
	holds     bool  // requests behind it wait
	forwarded bool  // its batches for following topics have been sent to their source

	validated      int  // parts
	unpackedMax    int  // see recordbatch.Validate
	underestimated bool // the next part needs more memory than its headers say

	throttled

	// Where the slices above and the appends lie while there is one of each.
	oneTopic  [1]producedTopic
	onePart   [1]produced
	oneAppend [1]core.Append
}

// producedMax bounds the batches of one request, and its topics.
const producedMax = fetchsession.RequestMax

// producedTopic is a topic's share of a request: parts[from:to].
type producedTopic struct {
	name     string
	id       [16]byte
	from, to int
}

// produced is one partition's batch, and its outcome.
type produced struct {
	index       int32
	batch       []byte
	size, count int32 // the appended batch's bytes and records
	p           *partition
	topic       *topic
	stream      *core.Stream
	denied      bool // the client may not write to the topic
	decided     bool // its topic follows another cluster, and it has its outcome
	noMemory    bool // a replica has no memory for the producer
	code        int16
	why         string
	faults      []recordbatch.Fault // the records that are to blame
	base        core.Offset
	stamp       core.Stamp
	start       core.Offset
	transacts   transacts
	leader      core.NodeID // told where code is 6
	epoch       core.Epoch
}

// readProduce reads versions 0 to 13. Names and large batches alias the body.
func readProduce(r *request, p *producing) error {
	in := wire.Reader{Reader: kbin.Reader{Src: r.body}, Flexible: r.flexible}
	p.r = r
	p.topics, p.parts = p.oneTopic[:0], p.onePart[:0]
	if r.version >= 3 {
		p.txn = in.NullableName()
	}
	p.acks = in.Int16()
	p.timeoutMs = in.Int32()
	for range in.Count() {
		t := producedTopic{from: len(p.parts)}
		if r.version >= 13 {
			t.id = in.Uuid()
		} else {
			t.name = in.Name()
		}
		for range in.Count() {
			part := produced{index: in.Int32(), base: -1, stamp: -1, start: -1}
			part.batch = in.Records()
			if len(part.batch) < len(r.body)/8 { // kept for long, it would keep all the others
				part.batch = bytes.Clone(part.batch)
			}
			in.Tags(nil)
			if !in.Ok() {
				return in.Complete()
			}
			if len(p.parts) == producedMax {
				return wire.ErrShape
			}
			p.parts = append(p.parts, part)
		}
		in.Tags(nil)
		if !in.Ok() {
			return in.Complete()
		}
		if len(p.topics) == producedMax { // they may be without partitions
			return wire.ErrShape
		}
		t.to = len(p.parts)
		p.topics = append(p.topics, t)
	}
	in.Tags(nil)
	return in.Complete()
}

// AppendTo appends the answer.
func (p *producing) AppendTo(b []byte) []byte {
	w := wire.Writer{B: b, Flexible: p.r.flexible}
	v := p.r.version
	w.Count(len(p.topics))
	for i := range p.topics {
		t := &p.topics[i]
		if v >= 13 {
			w.B = append(w.B, t.id[:]...)
		} else {
			w.Str(t.name)
		}
		w.Count(t.to - t.from)
		for j := t.from; j < t.to; j++ {
			p.appendPart(&w, &p.parts[j], v)
		}
		w.Tags()
	}
	if v >= 1 {
		w.Int32(p.throttleMs)
	}
	p.appendHints(&w, v)
	return w.B
}

func (p *producing) appendPart(w *wire.Writer, part *produced, v int16) {
	w.Int32(part.index)
	w.Int16(storageCode(part.code, v >= 4))
	w.Int64(int64(part.base))
	if v >= 2 {
		w.Int64(int64(part.stamp))
	}
	if v >= 5 {
		w.Int64(int64(part.start))
	}
	if v >= 8 {
		w.Count(len(part.faults))
		for _, f := range part.faults {
			w.Int32(f.Record)
			w.Str(f.Why)
			w.Tags()
		}
		w.StrOrNull(part.why)
	}
	if v >= 10 && part.code == errcode.NotLeaderForPartition && part.leader != 0 {
		w.Leader(0, part.leader, part.epoch)
		return
	}
	w.Tags()
}

// appendHints appends the last tagged fields: where the leaders named above are.
func (p *producing) appendHints(w *wire.Writer, v int16) {
	var leaders []core.NodeID
	if v >= 10 {
		for i := range p.parts {
			if part := &p.parts[i]; part.code == errcode.NotLeaderForPartition && part.leader != 0 {
				leaders = append(leaders, part.leader)
			}
		}
	}
	p.r.c.appendNodes(w, leaders)
}

// appendNodes appends the last tagged fields of an answer: where nodes are.
func (c *Conn) appendNodes(w *wire.Writer, ids []core.NodeID) { w.Nodes(0, c.nodesOf(ids)) }

// nodesOf returns where nodes are, as far as the client can reach them.
func (c *Conn) nodesOf(ids []core.NodeID) (known []wire.Node) {
	if len(ids) > 0 {
		for _, n := range c.nodes() {
			if slices.Contains(ids, n.id) {
				known = append(known, wire.Node{ID: n.id, Host: n.host, Port: n.port, Rack: n.rack})
			}
		}
	}
	return known
}
