package sim

import (
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
	"trine/internal/standby"
)

// snapshot is what one site has. The site keeps running, so its streams are read one after another: first the
// positions, then the pipeline in its order, then the rest. A message that moves meanwhile is therefore not missed.
type snapshot struct {
	host      *host
	began     core.Time
	streams   []*streamSnapshot
	byTopic   map[*topic]*streamSnapshot // except those that were set aside
	positions []position
	documents map[string]string
}

type streamSnapshot struct {
	core.Progress
	stream  *core.Stream
	topic   *topic
	loss    *standby.Loss
	records []storedRecord
	offsets map[*write]core.Offset
	markers map[int64]record.Marker // the first after each producer's record
}

type storedRecord struct {
	offset core.Offset
	*write
}

// pending reports whether the record at an offset is still available to consumers.
func (s *streamSnapshot) pending(offset core.Offset) bool {
	q := s.Queue
	return q == nil || offset >= q.Known ||
		slices.ContainsFunc(q.Unsettled, func(r core.OffsetRange) bool { return r.From <= offset && offset <= r.To })
}

// replaces reports whether compaction may have removed a write because the stream has a later one with its key.
func (s *streamSnapshot) replaces(w *write) bool {
	return w.key != "" && slices.ContainsFunc(s.records, func(r storedRecord) bool { return r.key == w.key && r.offset > w.offset })
}

// snapshot reads the streams for which want returns true. It calls done with nil if one cannot be read, and not at all if the
// node fails.
func (s *site) snapshot(want func(name string) (include, withRecords bool), done func(*snapshot)) {
	h := s.anyHost()
	if h == nil {
		done(nil)
		return
	}
	r := &snapshot{host: h, began: s.x.now, byTopic: map[*topic]*streamSnapshot{}}
	for _, t := range s.x.load.ordered {
		if offset, committed := s.positions[t]; committed {
			r.positions = append(r.positions, position{t, offset})
		}
	}
	ordered := append([]string{positionsName}, pipeline...)
	var visit func(names []string, synced, last bool)
	visit = func(names []string, synced, last bool) {
		switch {
		case !synced:
			h.sync(func(err error) {
				if err != nil {
					done(nil)
				} else {
					visit(names, true, last)
				}
			})
		case len(names) == 0 && last:
			done(r)
		case len(names) == 0:
			for _, stream := range withPrefix(h.n.Streams, "") {
				if !slices.Contains(ordered, stream.Name) && !strings.HasPrefix(stream.Name, faultPrefix) {
					names = append(names, stream.Name)
				}
			}
			r.documents = h.documents()
			visit(names, true, true)
		default:
			r.read(names[0], want, func(ok bool) {
				if ok {
					visit(names[1:], last, last)
				} else {
					done(nil)
				}
			})
		}
	}
	visit(ordered, false, false)
}

func (r *snapshot) read(name string, want func(string) (bool, bool), done func(ok bool)) {
	site := r.host.s
	stream, t := r.host.topic(name)
	include, withRecords := want(name)
	if stream == nil || !include {
		done(true)
		return
	}
	if stream.Leader == 0 || !site.w.Nodes[stream.Leader-1].runs() {
		done(false)
		return
	}
	leader := site.host(site.w.Nodes[stream.Leader-1])
	leader.ask(&request.Progress{Args: &core.ProgressAsk{}, Done: func(report core.ProgressReport) {
		i := slices.IndexFunc(report.Streams, func(p core.Progress) bool { return p.Stream == stream.ID })
		if i < 0 || !report.Streams[i].Leads || report.Streams[i].Epoch < site.epochs[stream.ID] {
			done(false)
			return
		}
		s := &streamSnapshot{Progress: report.Streams[i], stream: stream, topic: t, offsets: map[*write]core.Offset{},
			markers: map[int64]record.Marker{}}
		if r.streams = append(r.streams, s); isLive(name) {
			r.byTopic[t] = s
		}
		if withRecords {
			s.readRecords(leader, s.Start, done)
		} else {
			done(true)
		}
	}})
}

func (s *streamSnapshot) readRecords(leader *host, from core.Offset, done func(ok bool)) {
	part := core.ReadPart{Stream: s.Stream, From: from, BytesMax: 1 << 20, IfEpoch: s.Epoch}
	leader.ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{part}, Here: true}, Done: func(answers []core.ReadAnswer) {
		a, next := answers[0], from
		for _, b := range a.Batches {
			h, _ := record.Parse(b)
			if next = h.Next(); h.Control() {
				if marker, begun := s.markers[h.Producer]; begun && marker == 0 {
					s.markers[h.Producer] = record.MarkerOf(b)
				}
				continue
			} else if h.Transactional() {
				s.markers[h.Producer] = 0
			}
			err := record.Each(b, 1<<20, func(offset core.Offset, r *core.Record) bool {
				w := leader.x.load.writes[string(r.Value)]
				if _, twice := s.offsets[w]; offset >= from && (w == nil || w.topic != s.topic || twice) {
					leader.x.fail(Foreign, "%s: %s has %q at offset %d", leader.s.name, s.stream.Name, r.Value, offset)
				} else if offset >= from {
					s.records, s.offsets[w] = append(s.records, storedRecord{offset, w}), offset
				}
				return true
			})
			core.Assert(err == nil, "corrupt batch in %s: %v", s.stream.Name, err)
		}
		if a.Err != nil || next == from || next >= a.Committed {
			done(a.Err == nil)
		} else {
			s.readRecords(leader, next, done)
		}
	}})
}

// readSite lets time pass until it has a snapshot of some streams. It returns nil after a failure.
func (s *site) readSite(include func(name string) bool) (result *snapshot) {
	s.x.await(func(done func(error)) {
		s.snapshot(func(name string) (bool, bool) { return include(name), true }, func(r *snapshot) {
			result = r
			done(nil)
		})
	})
	return result
}

func isLost(name string) bool { return strings.HasPrefix(name, standby.LostPrefix) }

func isLive(name string) bool { return !isLost(name) }
