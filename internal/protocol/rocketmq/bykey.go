package rocketmq

import (
	"bytes"
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/tier"
	"trine/internal/util/memory"
)

// search looks for messages by key and finds the newest. There is no index: it reads each queue
// from its end backwards, a window at a time, until it has enough or its time is over.
type search struct {
	remoting.Ask
	c      *Conn
	key    []byte
	most   int
	begin  core.Stamp
	end    core.Stamp
	until  core.Time
	queues []*topology.Queue // not looked at yet

	queue  *topology.Queue
	low    core.Offset // below it nothing can be found
	high   core.Offset // what is from here on was looked at
	at     core.Offset // in the window
	wide   core.Offset // how many messages a window has
	read   int         // bytes of the window
	oldest core.Stamp  // of the window
	found  []hit       // the newest, in the order in which they were stored

	reserved  *memory.Reservation // for found
	exhausted bool                // it could not grow
}

// hit is a message that was found.
type hit struct {
	stamp   core.Stamp
	message []byte
}

const (
	searchMax       = 64               // messages that one finds
	searchUnique    = 32               // and by the id that clients give them
	searchTime      = 15 * core.Second // clients wait for 18 s
	searchReadBytes = 4 << 20
	searchBytesMax  = wire.FrameBytesMax - 1<<20 // of an answer
	searchesMax     = 32                         // at a time on one node
)

// queryMessage takes code 12.
func (c *Conn) queryMessage(now core.Now) {
	t := c.f.view.Topic(c.Cmd.Get("topic"))
	if t == nil {
		c.FailAfterSync(wire.QueryNotFound, "topic "+c.Cmd.Str("topic")+" does not exist")
		return
	}
	if c.f.searches.Add(1) > searchesMax {
		c.f.searches.Add(-1)
		c.Fail(wire.ServiceNotAvailable, "too many concurrent queries by key; retry later")
		return
	}
	c.searches++
	s := &search{Ask: c.Patient(), c: c, key: bytes.Clone(c.Cmd.Get("key")),
		most:  int(min(max(c.Cmd.Int("maxNum", searchUnique), 1), searchMax)),
		begin: core.Stamp(c.Cmd.Int("beginTimestamp", 0)),
		end:   core.Stamp(c.Cmd.Int("endTimestamp", 1<<62)), until: now.Mono + searchTime}
	reserved, _ := c.f.o.Account.TryReserve(memory.Admin, 0)
	s.reserved = c.own(reserved)
	if c.Cmd.Bool("_UNIQUE_KEY_QUERY") {
		s.most = searchUnique
	}
	for _, p := range t.Parts {
		if name := c.Cmd.Get("bname"); len(name) == 0 && p.Group == c.group || string(name) == p.Group ||
			len(t.Parts) == 1 {
			s.queues = append(s.queues, p.Queues...)
		}
	}
	if len(s.key) == 0 {
		s.queues = nil
	}
	c.At(now.Mono, func(core.Now) { s.next() })
}

// next goes on with the next queue, or answers. The connection is locked, as in all that follows
// but the core's answers.
func (s *search) next() {
	for len(s.queues) > 0 {
		s.queue = s.queues[0]
		s.queues = s.queues[1:]
		if s.queue.Stream.Load() != nil {
			s.place()
			return
		}
	}
	s.answer()
}

// place finds where the asked time is in the queue.
func (s *search) place() {
	st := s.queue.Stream.Load()
	s.findFirst(st, func(low core.Found, err error) {
		if err != nil || low.Offset < 0 {
			s.then(s.next)
			return
		}
		s.c.f.locate(st, core.Find{Kind: core.FindEnd}, func(high core.Found, err error) {
			s.then(func() {
				if err != nil {
					s.next()
					return
				}
				s.low, s.high, s.wide, s.oldest = low.Offset, high.Offset, searchUnique, 0
				s.window()
			})
		})
	})
}

// findFirst finds the first message on disk that is recent enough. Scanning the bucket would be too expensive.
func (s *search) findFirst(st *core.Stream, done func(core.Found, error)) {
	f, kind := s.c.f, core.FindLocalStart
	orphaned := f.orphaned(st)
	if orphaned || f.core.Cluster().Version() < core.TierVersion {
		kind = core.FindStart
	}
	f.locate(st, core.Find{Kind: kind}, func(start core.Found, err error) {
		if err != nil || s.begin <= 0 || orphaned {
			done(start, err)
			return
		}
		tier.Local(f.core.Log()).Find(core.Find{Stream: st.ID, Kind: core.FindStamp, Stamp: s.begin}, func(at core.Found, err error) {
			if at.Offset >= 0 {
				at.Offset = max(at.Offset, start.Offset)
			}
			done(at, err)
		})
	})
}

// then goes on with the connection's own goroutine, which may take its time, unless the client is gone.
func (s *search) then(do func()) {
	s.c.Locked(func(now core.Now) { s.c.At(now.Mono, func(core.Now) { do() }) })
}

// thenWithMemory is like then, for a step that decodes the results of a read.
func (s *search) thenWithMemory(results []core.ReadAnswer, do func()) {
	c := s.c
	convert.Reserve(c.f.o.Account, memory.Conversion, 0, results, func(reserved memory.Reservation) {
		var owned *memory.Reservation
		c.Locked(func(core.Now) { owned = c.own(reserved) })
		if owned == nil {
			reserved.Release()
			return
		}
		s.then(func() {
			defer c.release(owned)
			do()
		})
	})
}

// window begins to look at what lies before what was looked at.
func (s *search) window() {
	full := len(s.found) == s.most && s.oldest != 0 && s.found[0].stamp >= s.oldest
	if s.high <= s.low || full {
		s.next()
		return
	}
	s.at, s.read = max(s.low, s.high-s.wide), 0
	s.look(s.at)
}

// look reads on in the window, which began at from.
func (s *search) look(from core.Offset) {
	if s.exhausted || s.c.W.Now().Mono >= s.until {
		s.answer()
		return
	}
	st := s.queue.Stream.Load()
	if st == nil {
		s.next()
		return
	}
	r := core.Read{Parts: []core.ReadPart{{Stream: st.ID, From: s.at, BytesMax: searchReadBytes}},
		BytesMax: searchReadBytes, Stable: true, Copy: s.c.f.orphaned(st)}
	tier.Local(s.c.f.core.Log()).Read(r, func(as []core.ReadAnswer) {
		s.thenWithMemory(as, func() {
			if remote := as[0].Remote; remote != nil {
				s.low = remote.Objects[0].Next
				s.window()
				return
			}
			next := s.take(&as[0], from)
			if next > s.at && next < s.high && as[0].Err == nil {
				s.at = next
				s.look(from)
				return
			}
			if core.KindOf(as[0].Err) == core.OutOfRange && from < as[0].Start { // it was trimmed meanwhile
				s.low = as[0].Start
			}
			s.high = from
			if s.read > 0 { // as much as one read gives, the next time
				s.wide = min(max(s.wide*searchReadBytes/core.Offset(s.read), 1), 4*s.wide)
			}
			s.window()
		})
	})
}

// take looks at what was read of the window and gives where it ends.
func (s *search) take(a *core.ReadAnswer, from core.Offset) (next core.Offset) {
	next = s.at
	aborted := convert.Aborted(a.Aborted)
	for _, b := range a.Batches {
		s.read += len(b)
		h, err := record.Parse(b)
		if err != nil {
			break
		}
		next = h.Next()
		if s.at == from && h.Base <= from {
			s.oldest = max(h.First, 1)
		}
		// What clients sent stands there as it is: most batches are passed at a glance.
		plainly := !s.queue.Shared && h.Codec() == 0
		if aborted.Pass(&h, b) || plainly && !bytes.Contains(b, s.key) {
			continue
		}
		err = record.Each(b, record.UnpackedMax, func(at core.Offset, r *core.Record) bool {
			if at >= s.at && at < s.high && r.Stamp >= s.begin && r.Stamp <= s.end {
				s.judge(&h, at, r)
			}
			return at < s.high
		})
		if err != nil {
			s.c.f.o.Log.Error("failed to read messages for query by key", "stream", s.queue.Name, "base", h.Base, "err", err)
		}
	}
	return next
}

// judge takes a message that has the key, or that its client gave it as its id.
func (s *search) judge(h *record.Header, at core.Offset, r *core.Record) {
	var m content
	m.read(h, r, nil)
	has := bytes.Equal(m.prop(wire.PropUniqueKey), s.key)
	for _, k := range bytes.Fields(m.prop(wire.PropKeys)) {
		has = has || bytes.Equal(k, s.key)
	}
	if !has {
		return
	}
	s.exhausted = s.exhausted || !s.reserved.TryGrow(len(m.body)+len(m.props))
	if s.exhausted {
		return
	}
	stored := s.c.f.stored(&m, s.queue, at, r.Stamp, s.c.Local)
	i, _ := slices.BinarySearchFunc(s.found, r.Stamp+1, func(h hit, t core.Stamp) int { return cmp.Compare(h.stamp, t) })
	s.found = slices.Insert(s.found, i, hit{r.Stamp, wire.AppendMessage(nil, &stored)})
	size, from := 0, len(s.found)
	for from > max(len(s.found)-s.most, 0) && (size == 0 || size+len(s.found[from-1].message) <= searchBytesMax) {
		from--
		size += len(s.found[from].message)
	}
	if from > 0 { // the response is full, so older messages must not take the place of these
		s.begin = max(s.begin, s.found[from-1].stamp)
	}
	s.found = slices.Delete(s.found, 0, from)
	s.reserved.Resize(size)
}

func (s *search) answer() {
	s.c.searches--
	s.c.f.searches.Add(-1)
	defer s.c.release(s.reserved)
	if s.exhausted {
		s.c.FailTo(s.Ask, wire.ServiceNotAvailable, "not enough memory for concurrent queries by key; retry later")
		return
	}
	if len(s.found) == 0 {
		why := "can not find message, maybe time range not correct"
		if s.queue != nil && s.c.W.Now().Mono >= s.until {
			why = "query timed out before finding a match (newest messages are searched first); specify an earlier end time"
		}
		s.c.FailTo(s.Ask, wire.QueryNotFound, why)
		return
	}
	body := make([]byte, 0, s.reserved.Bytes())
	for _, h := range s.found {
		body = append(body, h.message...)
	}
	w := s.c.AnswerTo(s.Ask, wire.Success, "")
	w.Int("indexLastUpdateTimestamp", int64(s.found[len(s.found)-1].stamp))
	w.Int("indexLastUpdatePhyoffset", 0)
	s.c.EndBody(body)
}
