package driver

import (
	"cmp"
	"encoding/binary"
	"errors"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/txn"
)

// markWait is how long a marker may take to be committed.
const markWait = 5 * core.Second

// Marker is the end of a producer's transaction.
type Marker struct {
	Producer    int64
	Epoch       int16
	Commit      bool
	Coordinator int32 // the epoch of who ends it
	Append      core.TxnAppend

	// Decided is the timestamp of all the transaction's markers, by which a backup recognizes its parts. 0 means now.
	Decided core.Stamp
}

// decidedTag is Trine's own field of a marker in WriteTxnMarkers. It has Marker.Decided in eight bytes.
const decidedTag = 7401

func decidedIn(tags *kmsg.Tags) (decided core.Stamp) {
	tags.Each(func(tag uint32, b []byte) {
		if tag == decidedTag && len(b) == 8 {
			decided = core.Stamp(binary.BigEndian.Uint64(b))
		}
	})
	return decided
}

// Kind returns what is written.
func (m *Marker) Kind() record.Marker {
	if m.Commit {
		return record.Commit
	}
	return record.Abort
}

// gathered counts answers, and hands them on once they are all there.
type gathered struct {
	mu   sync.Mutex
	all  []txn.Marked
	open int
	done func([]txn.Marked)
}

func (g *gathered) set(i int, what txn.Marked) {
	g.mu.Lock()
	g.all[i] = what
	g.open--
	last := g.open == 0
	g.mu.Unlock()
	if last {
		g.done(g.all)
	}
}

// end writes a transaction's markers.
//
// All transactions of a client of version 1 may have the same epoch. So each of their markers says behind which one
// the transaction began: else it would end the next one if it came late. Where this coordinator does not know that,
// the first answer tells. Only the machine may ask again then: it alone knows that the transaction has not ended.
func (d *Desk) end(q *txn.Markers, coordinator int32, done func([]txn.Marked)) {
	strict := q.Version >= 2
	m := &Marker{q.Producer, q.Epoch, q.Commit, coordinator, core.TxnAppend{Strict: strict, Begin: !strict}, q.Decided}
	d.endAll(m, q.Partitions, done)
}

// endAll asks one question of each node that leads some of the partitions.
func (d *Desk) endAll(m *Marker, ps []txn.Partition, done func([]txn.Marked)) {
	self := d.cfg.Core.Self().Node
	g := &gathered{all: make([]txn.Marked, len(ps)), open: len(ps), done: done}
	var here []int
	byNode := map[core.NodeID][]int{}
	var nodes []core.NodeID
	for i, p := range ps {
		s, _ := d.cfg.Find(p)
		if s == nil || s.Leader == self || s.Leader == 0 {
			here = append(here, i) // where it is nobody's, that is found out here
			continue
		}
		if byNode[s.Leader] == nil {
			nodes = append(nodes, s.Leader)
		}
		byNode[s.Leader] = append(byNode[s.Leader], i)
	}
	for _, n := range nodes {
		d.endAt(m, ps, byNode[n], g)
	}
	if len(here) > 0 {
		mine := pick(ps, here)
		d.write(m, mine, d.lastMarkers(m, mine), func(k int, what txn.Marked) {
			d.marked(m, mine[k], what)
			g.set(here[k], what)
		})
	}
}

func pick(ps []txn.Partition, which []int) []txn.Partition {
	out := make([]txn.Partition, len(which))
	for k, i := range which {
		out[k] = ps[i]
	}
	return out
}

// endAt asks another node to write the markers of the partitions that it leads.
func (d *Desk) endAt(m *Marker, all []txn.Partition, which []int, g *gathered) {
	ps := pick(all, which)
	s, _ := d.cfg.Find(ps[0])
	q := kmsg.NewPtrWriteTxnMarkersRequest()
	q.Version = q.MaxVersion()
	one := kmsg.WriteTxnMarkersRequestMarker{ProducerID: m.Producer, ProducerEpoch: m.Epoch, Committed: m.Commit,
		CoordinatorEpoch: m.Coordinator}
	one.UnknownTags.Set(decidedTag, binary.BigEndian.AppendUint64(nil, uint64(m.Decided)))
	if m.Append.Strict {
		one.TransactionVersion = 2
	} else {
		one.UnknownTags.Set(lastMarkerTag, placesToTag(d.lastMarkers(m, ps)))
	}
	for _, p := range ps {
		if n := len(one.Topics); n == 0 || one.Topics[n-1].Topic != p.Topic {
			one.Topics = append(one.Topics, kmsg.WriteTxnMarkersRequestMarkerTopic{Topic: p.Topic})
		}
		t := &one.Topics[len(one.Topics)-1]
		t.Partitions = append(t.Partitions, p.Index)
	}
	q.Markers = []kmsg.WriteTxnMarkersRequestMarker{one}
	ask(d, s, q, func(a *kmsg.WriteTxnMarkersResponse) {
		all := answersOf(a, len(ps))
		for k, i := range which {
			what, answered := all[ps[k]]
			if !answered {
				what = txn.Marked{Code: errcode.RequestTimedOut, Last: unmarked}
			}
			d.marked(m, ps[k], what)
			g.set(i, what)
		}
	})
}

// answersOf reads what became of so many markers.
func answersOf(a *kmsg.WriteTxnMarkersResponse, partitions int) map[txn.Partition]txn.Marked {
	all := map[txn.Partition]txn.Marked{}
	if a == nil || len(a.Markers) != 1 {
		return all
	}
	last := placesIn(&a.Markers[0].UnknownTags, partitions)
	for _, t := range a.Markers[0].Topics {
		for _, p := range t.Partitions {
			what := txn.Marked{Code: p.ErrorCode, Last: unmarked}
			if i := len(all); i < len(last) {
				what.Last = last[i]
			}
			all[txn.Partition{Topic: t.Topic, Index: p.Partition}] = what
		}
	}
	return all
}

// write ends a transaction in partitions that this node leads. after, if set, is behind which markers it began there.
// told is called once for each.
func (d *Desk) write(m *Marker, ps []txn.Partition, after []core.Offset, told marking) {
	var as []core.Append
	var unknown []int
	for i, p := range ps {
		one := *m
		if one.Append.Begin = after != nil; after != nil {
			one.Append.Marker = after[i]
		}
		s, there := d.cfg.Find(p)
		switch {
		case !there:
			unknown = append(unknown, i)
		case s == nil:
			d.cfg.Later(0, func() { told(i, txn.Marked{Code: errcode.NotLeaderForPartition, Last: unmarked}) })
		case d.cfg.Groups(p, &one, func(what txn.Marked) { told(i, what) }):
		case s.Role != core.RoleOwn:
			d.ended(s.ID, m.Producer)
			d.markReadOnly(s, m.Producer, func(what txn.Marked) { told(i, what) })
		default:
			d.ended(s.ID, m.Producer)
			as = append(as, d.marker(s, &one, told, i))
		}
	}
	if len(as) > 0 {
		d.cfg.Core.Log().Append(as)
	}
	if len(unknown) > 0 { // only what everybody knows to be gone needs no marker
		d.cfg.Core.Cluster().Sync(func(err error) {
			for _, i := range unknown {
				code := errcode.UnknownTopicOrPartition
				if _, there := d.cfg.Find(ps[i]); there || err != nil {
					code = errcode.NotLeaderForPartition
				}
				told(i, txn.Marked{Code: code, Last: unmarked})
			}
		})
	}
}

// marker is what the core is asked for.
func (d *Desk) marker(s *core.Stream, m *Marker, told marking, i int) core.Append {
	return core.Append{Stream: s.ID, Origin: core.OriginClient, Ack: core.AckCommit, Here: true, WaitMax: markWait,
		Batch: record.NewMarker(m.Kind(), m.Producer, m.Epoch, m.Coordinator, cmp.Or(m.Decided, d.cfg.Now().Wall)),
		Txn:   &m.Append, To: told, Token: uint64(i)}
}

// marking is told what became of markers.
type marking func(i int, what txn.Marked)

// Appended is called by the node's loop.
func (told marking) Appended(token uint64, a core.Appended, err error) {
	told(int(token), MarkedBy(a.Base, err))
}

// MarkedBy returns what became of a marker that was appended, or refused with an error.
func MarkedBy(last core.Offset, err error) txn.Marked {
	if err != nil && core.KindOf(err) != core.NotBegun {
		last = unmarked
	}
	return txn.Marked{Code: markerCode(err), Last: last}
}

// markerCode returns the code for what became of a marker. Fenced means an epoch that is over, or that the last
// marker had: a repetition. Conflict means that a later coordinator was there, and NotBegun another marker.
func markerCode(err error) int16 {
	if e := (*core.Error)(nil); errors.As(err, &e) && e.Kind == core.Fenced && e.Epoch != 0 {
		return errcode.NotLeaderForPartition // the epoch is the stream's, not the producer's
	}
	switch core.KindOf(err) {
	case core.OK, core.Duplicate:
		return errcode.None
	case core.NotExist:
		return errcode.UnknownTopicOrPartition
	case core.Fenced:
		return errcode.InvalidProducerEpoch
	case core.Conflict:
		return errcode.TransactionCoordinatorFenced
	case core.NotBegun:
		return errcode.ConcurrentTransactions
	case core.Unknown:
		return errcode.RequestTimedOut
	case core.Refused, core.Unavailable, core.Full:
		return errcode.NotEnoughReplicas
	}
	return errcode.NotLeaderForPartition
}

// WriteMarkers serves WriteTxnMarkers: of other nodes, and of tools that end hanging transactions.
func (d *Desk) WriteMarkers(q *kmsg.WriteTxnMarkersRequest, done func(*kmsg.WriteTxnMarkersResponse)) {
	a := q.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	open := 1 // until all have begun
	var mu sync.Mutex
	lasts := make([][]core.Offset, len(q.Markers)) // of those whose coordinator wants to know
	end := func() {
		mu.Lock()
		open--
		last := open == 0
		mu.Unlock()
		if !last {
			return
		}
		for i, at := range lasts {
			if at != nil {
				a.Markers[i].UnknownTags.Set(lastMarkerTag, placesToTag(at))
			}
		}
		done(a)
	}
	a.Markers = make([]kmsg.WriteTxnMarkersResponseMarker, len(q.Markers))
	for i := range q.Markers {
		in, out := &q.Markers[i], &a.Markers[i]
		out.ProducerID = in.ProducerID
		var ps []txn.Partition
		var at []*int16
		for _, t := range in.Topics {
			to := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: t.Topic,
				Partitions: make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, len(t.Partitions))}
			for j, p := range t.Partitions {
				to.Partitions[j].Partition = p
				ps, at = append(ps, txn.Partition{Topic: t.Topic, Index: p}), append(at, &to.Partitions[j].ErrorCode)
			}
			out.Topics = append(out.Topics, to)
		}
		mu.Lock()
		open += len(ps)
		mu.Unlock()
		m := &Marker{in.ProducerID, in.ProducerEpoch, in.Committed, in.CoordinatorEpoch,
			core.TxnAppend{Strict: in.TransactionVersion >= 2}, decidedIn(&in.UnknownTags)}
		after := placesIn(&in.UnknownTags, len(ps))
		if after != nil || m.Append.Strict {
			lasts[i] = make([]core.Offset, len(ps))
		}
		d.write(m, ps, after, func(j int, what txn.Marked) {
			if *at[j] = what.Code; lasts[i] != nil {
				lasts[i][j] = what.Last
			}
			end()
		})
	}
	d.cfg.Later(0, end)
}
