package query

import (
	"bytes"
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rocketmq/conn"
	"trine/internal/protocol/rocketmq/message"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/tier"
	"trine/internal/util/memory"
)

const (
	resultsMax       = 64
	resultsDefault   = 32 // also the number for a query by unique key
	responseBytesMax = wire.FrameBytesMax - 1<<20
	searchTimeout    = 15 * core.Second // clients wait for 18 s
	searchReadBytes  = 4 << 20
	searchesMax      = 32
	firstWindow      = 32 // messages
)

// search is a query by key. Keys are not indexed, so it scans each queue from its end backward, one window at a time, until it
// has enough matches or times out. Its methods run with the connection's lock held.
type search struct {
	remoting.Ask
	*Service
	session    *Session
	conn       *conn.Conn
	key        []byte
	limit      int
	begin, end core.Stamp
	deadline   core.Time

	remaining []*topology.Queue
	queue     *topology.Queue
	low, high core.Offset // the part of the queue that remains to be scanned

	next         core.Offset // in the window, which ends at high
	windowSize   core.Offset
	windowBytes  int
	windowOldest core.Stamp

	matches     []match             // the newest ones, oldest first
	reserved    *memory.Reservation // for matches
	outOfMemory bool
}

type match struct {
	stored  core.Stamp
	encoded []byte
}

// queryByKey handles QueryMessage. It responds with the newest messages of a topic on one broker that were stored in a time
// range, and have the key in their KEYS property or as their unique key.
func (s *Session) queryByKey(now core.Now) {
	c := s.conn
	t := s.service.Node.View.Topic(c.Cmd.Get("topic"))
	if t == nil {
		c.FailAfterSync(wire.QueryNotFound, "topic "+c.Cmd.Str("topic")+" does not exist")
		return
	}
	if s.service.searches.Add(1) > searchesMax {
		s.service.searches.Add(-1)
		c.Fail(wire.ServiceNotAvailable, "too many concurrent queries by key; retry later")
		return
	}
	s.searches++
	reserved, _ := s.service.Node.Account.TryReserve(memory.Admin, 0)
	q := &search{Ask: c.Patient(), Service: s.service, session: s, conn: c, key: bytes.Clone(c.Cmd.Get("key")),
		limit: int(min(max(c.Cmd.Int("maxNum", resultsDefault), 1), resultsMax)), reserved: c.Own(reserved),
		begin: core.Stamp(c.Cmd.Int("beginTimestamp", 0)), end: core.Stamp(c.Cmd.Int("endTimestamp", 1<<62)),
		deadline: now.Mono + searchTimeout}
	if c.Cmd.Bool("_UNIQUE_KEY_QUERY") {
		q.limit = resultsDefault
	}
	for _, p := range t.Parts {
		if len(q.key) > 0 && (p.Group == c.BrokerName(c.Cmd.Get("bname")) || len(t.Parts) == 1) {
			q.remaining = append(q.remaining, p.Queues...)
		}
	}
	c.At(now.Mono, func(core.Now) { q.nextQueue() })
}

// nextQueue starts to scan the next queue, or responds if there is none.
func (s *search) nextQueue() {
	for len(s.remaining) > 0 {
		s.queue, s.remaining = s.remaining[0], s.remaining[1:]
		if stream := s.queue.Stream.Load(); stream != nil {
			s.findRange(stream)
			return
		}
	}
	s.respond()
}

// findRange determines the offsets to scan. It skips a queue that is unavailable.
func (s *search) findRange(stream *core.Stream) {
	s.findFirst(stream, func(low core.Found, err error) {
		if err != nil || low.Offset < 0 {
			s.resume(s.nextQueue)
			return
		}
		s.Store.Find(stream, core.Find{Kind: core.FindEnd}, func(high core.Found, err error) {
			s.resume(func() {
				if err != nil {
					s.nextQueue()
					return
				}
				s.low, s.high, s.windowSize, s.windowOldest = low.Offset, high.Offset, firstWindow, 0
				s.nextWindow()
			})
		})
	})
}

// findFirst finds the first message on disk that is recent enough. Scanning the bucket would be too expensive.
func (s *search) findFirst(stream *core.Stream, done func(core.Found, error)) {
	kind, slavesOnly := core.FindLocalStart, s.Available.SlavesOnly(stream)
	if slavesOnly {
		kind = core.FindStart
	}
	s.Store.Find(stream, core.Find{Kind: kind}, func(start core.Found, err error) {
		if err != nil || s.begin <= 0 || slavesOnly {
			done(start, err)
			return
		}
		tier.Local(s.Node.Core.Log()).Find(core.Find{Stream: stream.ID, Kind: core.FindStamp, Stamp: s.begin}, func(at core.Found, err error) {
			if at.Offset >= 0 {
				at.Offset = max(at.Offset, start.Offset)
			}
			done(at, err)
		})
	})
}

// resume leaves the event loop, and calls do on the connection's goroutine unless the client has disconnected.
func (s *search) resume(do func()) {
	s.conn.Locked(func(now core.Now) { s.conn.At(now.Mono, func(core.Now) { do() }) })
}

// resumeWithMemory is like resume, for a step that decodes the results of a read.
func (s *search) resumeWithMemory(results []core.ReadAnswer, do func()) {
	convert.Reserve(s.Node.Account, memory.Conversion, 0, results, func(reserved memory.Reservation) {
		var owned *memory.Reservation
		s.conn.Locked(func(core.Now) { owned = s.conn.Own(reserved) })
		if owned == nil {
			reserved.Release()
			return
		}
		s.resume(func() {
			defer s.conn.Release(owned)
			do()
		})
	})
}

// nextWindow starts to scan the messages before the last window, unless they are too old to matter.
func (s *search) nextWindow() {
	enough := len(s.matches) == s.limit && s.windowOldest != 0 && s.matches[0].stored >= s.windowOldest
	if s.high <= s.low || enough {
		s.nextQueue()
		return
	}
	s.next, s.windowBytes = max(s.low, s.high-s.windowSize), 0
	s.read(s.next)
}

// read continues to scan the window that begins at start.
func (s *search) read(start core.Offset) {
	if s.outOfMemory || s.conn.W.Now().Mono >= s.deadline {
		s.respond()
		return
	}
	stream := s.queue.Stream.Load()
	if stream == nil {
		s.nextQueue()
		return
	}
	r := core.Read{Parts: []core.ReadPart{{Stream: stream.ID, From: s.next, BytesMax: searchReadBytes}},
		BytesMax: searchReadBytes, Stable: true, Copy: s.Available.SlavesOnly(stream)}
	tier.Local(s.Node.Core.Log()).Read(r, func(results []core.ReadAnswer) {
		s.resumeWithMemory(results, func() {
			a := &results[0]
			if a.Remote != nil {
				s.low = a.Remote.Objects[0].Next
				s.nextWindow()
				return
			}
			if next := s.scan(a, start); next > s.next && next < s.high && a.Err == nil {
				s.next = next
				s.read(start)
				return
			}
			if core.KindOf(a.Err) == core.OutOfRange && start < a.Start { // retention has deleted them meanwhile
				s.low = a.Start
			}
			s.high = start
			if s.windowBytes > 0 { // the next window should fit into one read
				s.windowSize = min(max(s.windowSize*searchReadBytes/core.Offset(s.windowBytes), 1), 4*s.windowSize)
			}
			s.nextWindow()
		})
	})
}

// scan searches the result of a read in the window that begins at start, and returns the offset that follows it.
func (s *search) scan(a *core.ReadAnswer, start core.Offset) (next core.Offset) {
	next = s.next
	aborted := convert.Aborted(a.Aborted)
	for _, b := range a.Batches {
		s.windowBytes += len(b)
		h, err := record.Parse(b)
		if err != nil {
			break
		}
		next = h.Next()
		if s.next == start && h.Base <= start {
			s.windowOldest = max(h.First, 1)
		}
		verbatim := !s.queue.Shared && h.Codec() == 0 // the batch then contains the key's bytes, so most need no decoding
		if aborted.Pass(&h, b) || verbatim && !bytes.Contains(b, s.key) {
			continue
		}
		err = record.Each(b, record.UnpackedMax, func(at core.Offset, r *core.Record) bool {
			if at >= s.next && at < s.high && r.Stamp >= s.begin && r.Stamp <= s.end {
				s.addIfMatching(&h, at, r)
			}
			return at < s.high
		})
		if err != nil {
			s.Node.Log.Error("failed to read messages for query by key", "stream", s.queue.Name, "base", h.Base, "err", err)
		}
	}
	return next
}

// addIfMatching adds a message that has the key, and drops the oldest matches that no longer fit into the response.
func (s *search) addIfMatching(h *record.Header, at core.Offset, r *core.Record) {
	var m message.Message
	m.Decode(h, r, nil)
	isKey := func(key []byte) bool { return bytes.Equal(key, s.key) }
	if !isKey(m.Prop(wire.PropUniqueKey)) && !slices.ContainsFunc(bytes.Fields(m.Prop(wire.PropKeys)), isKey) {
		return
	}
	s.outOfMemory = s.outOfMemory || !s.reserved.TryGrow(len(m.Body)+len(m.Props))
	if s.outOfMemory {
		return
	}
	encoded := s.Store.Encode(&m, s.queue, at, r.Stamp, s.conn.Local)
	i, _ := slices.BinarySearchFunc(s.matches, r.Stamp+1, func(m match, t core.Stamp) int { return cmp.Compare(m.stored, t) })
	s.matches = slices.Insert(s.matches, i, match{r.Stamp, wire.AppendMessage(nil, &encoded)})
	size, first := 0, len(s.matches)
	for first > max(len(s.matches)-s.limit, 0) && (size == 0 || size+len(s.matches[first-1].encoded) <= responseBytesMax) {
		first--
		size += len(s.matches[first].encoded)
	}
	if first > 0 { // the response is full, so older messages must not take the place of these
		s.begin = max(s.begin, s.matches[first-1].stored)
	}
	s.matches = slices.Delete(s.matches, 0, first)
	s.reserved.Resize(size)
}

func (s *search) respond() {
	c := s.conn
	s.session.searches--
	s.searches.Add(-1)
	defer c.Release(s.reserved)
	switch {
	case s.outOfMemory:
		c.FailTo(s.Ask, wire.ServiceNotAvailable, "not enough memory for concurrent queries by key; retry later")
	case len(s.matches) == 0 && s.queue != nil && c.W.Now().Mono >= s.deadline:
		c.FailTo(s.Ask, wire.QueryNotFound,
			"query timed out before finding a match (newest messages are searched first); specify an earlier end time")
	case len(s.matches) == 0:
		c.FailTo(s.Ask, wire.QueryNotFound, "can not find message, maybe time range not correct")
	default:
		body := make([]byte, 0, s.reserved.Bytes())
		for _, m := range s.matches {
			body = append(body, m.encoded...)
		}
		w := c.AnswerTo(s.Ask, wire.Success, "")
		w.Int("indexLastUpdateTimestamp", int64(s.matches[len(s.matches)-1].stored))
		w.Int("indexLastUpdatePhyoffset", 0)
		c.EndBody(body)
	}
}
