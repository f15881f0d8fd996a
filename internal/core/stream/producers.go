package stream

import (
	"iter"
	"slices"
	"sort"

	"trine/internal/core"
)

// span is one batch of a producer.
type span struct {
	first, last int32 // sequences
	base        core.Offset
}

// producer is the state of a client's producer or of a node's session.
type producer struct {
	id        int64
	index     core.Index  // of its last entry
	stamp     core.Stamp  // the highest timestamp of its batches, which a client can choose
	idleSince core.Stamp  // the time of the first core.EntryExpiry after its last entry, or 0
	open      core.Offset // where its open transaction begins, or closed
	marker    core.Offset // of its last marker, or -1

	newest span
	older  *[WindowBatches - 1]span // the oldest first; nil until its second batch

	coordinator int32 // the highest coordinator epoch of its markers, or -1
	epoch       int16
	batches     int8 // in newest and older
}

const closed core.Offset = -1

// batch returns one of the remembered batches. The oldest has the number 0.
func (p *producer) batch(i int8) span {
	if i == p.batches-1 {
		return p.newest
	}
	return p.older[i]
}

// findBatch returns the offset of the remembered batch that has the given sequences.
func (p *producer) findBatch(first, last int32) (core.Offset, bool) {
	for i := range p.batches {
		if s := p.batch(i); s.first == first && s.last == last {
			return s.base, true
		}
	}
	return -1, false
}

const (
	pageSize = 64 // producers

	// The memory of a producer, including the unused part of its page, and that of its older batches.
	producerBytes, olderBytes = 96, 64
)

// producerTable contains producers in the order of their IDs. Its clones share each page until they change it.
type producerTable struct {
	pages     []page // none is empty
	count     int
	withOlder int // producers whose field older is set
}

type page struct {
	producers []producer
	shared    bool
}

// own must be called before the page is changed.
func (g *page) own() {
	if !g.shared {
		return
	}
	g.producers, g.shared = slices.Clone(g.producers), false
	for i := range g.producers {
		if p := &g.producers[i]; p.older != nil {
			p.older = new(*p.older)
		}
	}
}

func (t *producerTable) clone() producerTable {
	for i := range t.pages {
		t.pages[i].shared = true
	}
	return producerTable{slices.Clone(t.pages), t.count, t.withOlder}
}

// search returns the page and the position at which a producer is, or would be inserted.
func (t *producerTable) search(id int64) (n, i int, found bool) {
	if len(t.pages) == 0 {
		return 0, 0, false
	}
	n = sort.Search(len(t.pages)-1, func(n int) bool { return t.pages[n+1].producers[0].id > id })
	all := t.pages[n].producers
	i = sort.Search(len(all), func(i int) bool { return all[i].id >= id })
	return n, i, i < len(all) && all[i].id == id
}

// get returns a producer for reading, or nil. The result is valid until the table changes.
func (t *producerTable) get(id int64) *producer {
	n, i, found := t.search(id)
	if !found {
		return nil
	}
	return &t.pages[n].producers[i]
}

// edit is like get, but the caller may change the producer.
func (t *producerTable) edit(id int64) *producer {
	n, i, found := t.search(id)
	if !found {
		return nil
	}
	t.pages[n].own()
	return &t.pages[n].producers[i]
}

// add inserts a producer that is not in the table, and returns it as edit does.
func (t *producerTable) add(id int64) *producer {
	n, i, _ := t.search(id)
	if len(t.pages) == 0 {
		t.pages = []page{{}}
	}
	g := &t.pages[n]
	g.own()
	if len(g.producers) == pageSize {
		upper := page{producers: slices.Clone(g.producers[pageSize/2:])}
		g.producers = slices.Clone(g.producers[:pageSize/2])
		t.pages = slices.Insert(t.pages, n+1, upper)
		return t.add(id)
	}
	g.producers = slices.Insert(g.producers, i, producer{id: id, open: closed, stamp: -1, epoch: -1, marker: -1, coordinator: -1})
	t.count++
	return &g.producers[i]
}

// push records the next batch of a producer that edit or add has returned.
func (t *producerTable) push(p *producer, s span) {
	if p.batches == WindowBatches {
		copy(p.older[:], p.older[1:])
		p.batches--
	}
	if p.batches > 0 {
		if p.older == nil {
			p.older = new([WindowBatches - 1]span)
			t.withOlder++
		}
		p.older[p.batches-1] = p.newest
	}
	p.newest = s
	p.batches++
}

// all returns the producers for reading.
func (t *producerTable) all() iter.Seq[*producer] {
	return func(yield func(*producer) bool) {
		for _, g := range t.pages {
			for i := range g.producers {
				if !yield(&g.producers[i]) {
					return
				}
			}
		}
	}
}

// editFunc calls change for the producers that match.
func (t *producerTable) editFunc(match func(*producer) bool, change func(*producer)) {
	for n := range t.pages {
		g := &t.pages[n]
		for i := range g.producers {
			if match(&g.producers[i]) {
				g.own()
				change(&g.producers[i])
			}
		}
	}
}

// deleteFunc removes the producers that match, and frees their memory.
func (t *producerTable) deleteFunc(match func(*producer) bool) {
	var pages []page
	for _, g := range t.pages {
		rest := make([]producer, 0, pageSize)
		for i := range g.producers {
			if p := &g.producers[i]; !match(p) {
				rest = append(rest, *p)
			} else if p.older != nil {
				t.withOlder--
			}
		}
		t.count -= len(g.producers) - len(rest)
		switch n := len(pages) - 1; {
		case len(rest) == 0:
		case n >= 0 && len(pages[n].producers)+len(rest) <= pageSize/2:
			pages[n] = page{slices.Concat(pages[n].producers, rest), pages[n].shared || g.shared}
		case len(rest) < len(g.producers):
			pages = append(pages, page{append([]producer(nil), rest...), g.shared}) // the older batches are still shared
		default:
			pages = append(pages, g)
		}
	}
	t.pages = pages
}
