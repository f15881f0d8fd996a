package sim

import (
	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// multiReader reads all partitions at one node with a single waiting Read, as a Kafka consumer does.
type multiReader struct {
	r        *runner
	n        *Node
	subjects []*subject
	from     []core.Offset
	open     *core.Read // not answered yet
	run      int        // of the process that was asked
}

// readAllStreams starts a multiReader at each node. It continues until the load stops.
func (r *runner) readAllStreams() {
	var partitions []*subject
	for _, s := range r.subjects {
		if !s.queue {
			partitions = append(partitions, s)
		}
	}
	for _, n := range r.w.clients() {
		if len(partitions) > 1 {
			m := &multiReader{r: r, n: n, subjects: partitions, from: make([]core.Offset, len(partitions))}
			m.poll()
		}
	}
}

func (m *multiReader) poll() {
	w := m.r.w
	if m.subjects[0].stop {
		w.After(5*core.Second, m.checkAnswered)
		return
	}
	if m.n.runs() && (m.open == nil || m.run != m.n.run) {
		m.read()
	}
	w.After(w.between(core.Millisecond, 40*core.Millisecond), m.poll)
}

func (m *multiReader) checkAnswered() {
	if m.open != nil && m.run == m.n.run {
		m.r.fail(Stuck, "node %d never answered the read %+v", m.n.ID, *m.open)
	}
}

func (m *multiReader) read() {
	w := m.r.w
	read := &core.Read{BytesMin: w.rng.IntN(3) * w.rng.IntN(2000), BytesMax: 1 + w.rng.IntN(8000),
		Wait: w.between(0, 100*core.Millisecond), Copy: true}
	var at []int // in m.subjects
	for i, s := range m.subjects {
		if w.chance(70) {
			read.Parts, at = append(read.Parts, core.ReadPart{Stream: s.id, From: m.from[i], BytesMax: 4000}), append(at, i)
		}
	}
	if len(at) < 2 {
		return
	}
	m.open, m.run = read, m.n.run
	m.n.Ask(&request.Read{Args: read, Done: func(answers []core.ReadAnswer) {
		if m.open != read {
			m.r.fail(Foreign, "node %d answered a read twice", m.n.ID)
		}
		m.open = nil
		for k, i := range at {
			m.received(i, &answers[k])
		}
	}})
}

// received checks that the records in a partition's answer are its own.
func (m *multiReader) received(i int, a *core.ReadAnswer) {
	s := m.subjects[i]
	if core.KindOf(a.Err) == core.OutOfRange {
		m.from[i] = a.Start
	}
	s.each(a.Batches, m.from[i], func(o core.Offset, value string) {
		if m.from[i] = o + 1; !s.sent[value] {
			s.broken(Foreign, "a read of several streams returned %q at offset %d", value, o)
		}
	})
}
