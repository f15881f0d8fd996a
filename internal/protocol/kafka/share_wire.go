package kafka

import (
	"encoding/binary"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/wire"
)

// share writes the answer, and the batches as they lie in memory.
func (a *shareAnswer) share(o *socket.Output, header []byte) {
	w := wire.Writer{B: append([]byte(nil), header...), Flexible: true}
	type cut struct {
		at    int
		batch []byte
	}
	var cuts []cut
	shared := 0
	a.append(&w, func(batch []byte) {
		if len(batch) < copyBelow {
			w.B = append(w.B, batch...)
			return
		}
		cuts = append(cuts, cut{len(w.B), batch})
		shared += len(batch)
	})
	binary.BigEndian.PutUint32(w.B, uint32(len(w.B)+shared-4))
	at := 0
	for _, k := range cuts {
		o.B = append(o.B, w.B[at:k.at]...)
		o.Share(k.batch)
		at = k.at
	}
	o.B = append(o.B, w.B[at:]...)
	for i := range a.parts {
		o.Lent(a.parts[i].Lent)
	}
	a.parts = nil // the timer of a long poll still refers to a
}

// AppendTo appends the answer with its batches.
func (a *shareAnswer) AppendTo(b []byte) []byte {
	w := wire.Writer{B: b, Flexible: true}
	a.append(&w, func(batch []byte) { w.B = append(w.B, batch...) })
	return w.B
}

// append writes the answer; batches are given to put, in their places.
func (a *shareAnswer) append(w *wire.Writer, put func([]byte)) {
	w.Int32(a.throttleMs)
	w.Int16(a.code)
	w.StrOrNull(a.message)
	if a.fetches || a.r.version >= 2 {
		w.Int32(a.lockMs)
	}
	parts, topics := a.parts, 0
	for i := range parts {
		if i == 0 || parts[i].Topic != parts[i-1].Topic {
			topics++
		}
	}
	w.Count(topics)
	var named []core.NodeID
	for len(parts) > 0 {
		n := 1
		for n < len(parts) && parts[n].Topic == parts[0].Topic {
			n++
		}
		w.B = append(w.B, parts[0].Topic[:]...)
		w.Count(n)
		for i := range parts[:n] {
			a.appendPart(w, &parts[i], put)
			if parts[i].leader != 0 {
				named = append(named, parts[i].leader)
			}
		}
		w.Tags()
		parts = parts[n:]
	}
	w.NodeList(a.r.c.nodesOf(named))
	w.Tags()
}

func (a *shareAnswer) appendPart(w *wire.Writer, p *sharedPart, put func([]byte)) {
	w.Int32(p.Index)
	w.Int16(p.Code)
	w.Null()
	if a.fetches {
		w.Int16(p.ack)
		w.Null()
	}
	leader, epoch := p.leaderHint()
	w.Int32(leader)
	w.Int32(epoch)
	w.Tags()
	if a.fetches {
		size := 0
		for _, b := range p.Batches {
			size += len(b)
		}
		w.Count(size)
		for _, b := range p.Batches {
			put(b)
		}
		w.Count(len(p.Acquired))
		for _, r := range p.Acquired {
			w.Int64(int64(r.First))
			w.Int64(int64(r.Last))
			w.Int16(r.Deliveries)
			w.Tags()
		}
	}
	w.Tags()
}

// leaderHint returns the field CurrentLeader. Like Kafka, it leaves zeros where the field does not apply, but not after
// an error: franz-go would move the partition to a node 0, and stop consuming it.
func (p *sharedPart) leaderHint() (leader, epoch int32) {
	if p.Code != errcode.None && p.leader == 0 {
		return -1, -1
	}
	return int32(p.leader), int32(p.epoch)
}

// recordBytes counts the records of an answer.
func (a *shareAnswer) recordBytes() (n int) {
	for i := range a.parts {
		for _, b := range a.parts[i].Batches {
			n += len(b)
		}
	}
	return n
}
