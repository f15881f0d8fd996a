package fetchsession

import (
	"encoding/binary"
	"strings"

	"trine/internal/core"
)

// Key names a partition: by its topic's name or by its id.
type Key struct {
	Topic string
	ID    [16]byte
	Index int32
}

// Part is what a client asks for of one partition.
type Part struct {
	Key
	From      core.Offset
	Epoch     int32 // of the leader, that the client believes in; -1 none
	LastEpoch int32 // of the last record it has; -1 none
	BytesMax  int32
}

// News is what became of one partition's reading.
type News struct {
	Committed, Start core.Offset // -1 where the partition could not be read
	Data             bool        // there are records
	Other            bool        // there is something else that the client must be told
}

// Fault says why a request is not part of its session.
type Fault uint8

// The kinds of Fault.
const (
	OK           Fault = iota
	NotFound           // it is not known here, or not any more
	InvalidEpoch       // it is not the request that was to come next
	InvalidKey         // its topics were named by id before and are by name now, or the reverse
)

// RequestMax bounds the partitions that one request may be about: each takes many times its
// bytes while the request runs.
const RequestMax = 100_000

const (
	sessionsMax = 1000
	partsMax    = 500_000              // of all sessions together
	restMax     = 2 * 60 * core.Second // who was not used for longer makes way for anybody
)

// Cache is the sessions of a node. The zero Cache is ready. One caller at a time.
type Cache struct {
	sessions map[int32]*session
	parts    int
}

type session struct {
	id    int32
	next  int32 // the epoch of the request that is to come
	byID  bool
	began core.Time
	used  core.Time
	parts map[Key]*kept
	order []*kept // who got records last stands last
}

// kept is one partition of a session, with what its client was last told of it.
type kept struct {
	Part
	committed, start core.Offset
}

// Open makes a session of a request that named all of its partitions and was
// answered with news. It gives the session's id, 0 where there is no room.
func (c *Cache) Open(now core.Time, random [16]byte, byID bool, parts []Part, news []News) int32 {
	if len(parts) == 0 || !c.room(now, len(parts)) {
		return 0
	}
	id := int32(binary.BigEndian.Uint32(random[:]) >> 1)
	for id == 0 || c.sessions[id] != nil {
		id = (id + 1) & (1<<31 - 1)
	}
	s := &session{id: id, next: 1, byID: byID, began: now, used: now,
		parts: make(map[Key]*kept, len(parts))}
	for i := range parts {
		if k := s.put(&parts[i]); k != nil {
			k.committed, k.start = news[i].Committed, news[i].Start
		}
	}
	if c.sessions == nil {
		c.sessions = map[int32]*session{}
	}
	c.sessions[id] = s
	c.parts += len(s.order)
	return id
}

// put adds a partition, or takes in what is asked of one that is there: nil then.
func (s *session) put(p *Part) *kept {
	if k := s.parts[p.Key]; k != nil {
		p.Key = k.Key // the name it has is its own, the request's is not
		k.Part = *p
		return nil
	}
	k := &kept{Part: *p, committed: -1, start: -1}
	k.Topic = strings.Clone(k.Topic)
	s.parts[k.Key] = k
	s.order = append(s.order, k)
	return k
}

// room makes room for a session of so many partitions: it ends those that nobody
// used for long, and where that is not enough the smallest, if it is smaller than
// the new one and not new itself.
func (c *Cache) room(now core.Time, size int) bool {
	for len(c.sessions) >= sessionsMax || c.parts+size > partsMax {
		var oldest, smallest *session
		for _, s := range c.sessions {
			if oldest == nil || s.used < oldest.used || s.used == oldest.used && s.id < oldest.id {
				oldest = s
			}
			if now-s.began > restMax && (smallest == nil || len(s.order) < len(smallest.order) ||
				len(s.order) == len(smallest.order) && s.id < smallest.id) {
				smallest = s
			}
		}
		switch {
		case oldest != nil && now-oldest.used > restMax:
			c.End(oldest.id)
		case smallest != nil && len(smallest.order) < size && c.parts+size <= partsMax:
			c.End(smallest.id)
		default:
			return false
		}
	}
	return true
}

// End forgets a session, if it is there.
func (c *Cache) End(id int32) {
	if s := c.sessions[id]; s != nil {
		c.parts -= len(s.order)
		delete(c.sessions, id)
	}
}

// Next takes in a session's next request, which names the partitions that changed
// and those that it no longer has. It gives all that the client fetches, in the
// order in which to read; none where nothing is left, the session has ended then. One that
// has grown beyond RequestMax has ended too.
func (c *Cache) Next(now core.Time, id, epoch int32, byID bool, changed []Part,
	gone []Key) ([]Part, Fault) {
	s := c.sessions[id]
	switch {
	case s == nil:
		return nil, NotFound
	case s.next != epoch:
		return nil, InvalidEpoch
	case s.byID != byID:
		return nil, InvalidKey
	}
	c.parts -= len(s.order)
	for i := range changed {
		s.put(&changed[i])
	}
	s.forget(gone)
	c.parts += len(s.order)
	if len(s.order) > RequestMax {
		c.End(id)
		return nil, NotFound
	}
	if len(s.order) == 0 || c.parts > partsMax {
		all := s.all()
		c.End(id)
		return all, OK
	}
	s.used = now
	if s.next++; s.next <= 0 {
		s.next = 1
	}
	return s.all(), OK
}

func (s *session) forget(gone []Key) {
	for _, k := range gone {
		delete(s.parts, k)
	}
	if len(s.parts) == len(s.order) {
		return
	}
	left := s.order[:0]
	for _, k := range s.order {
		if s.parts[k.Key] == k {
			left = append(left, k)
		}
	}
	clear(s.order[len(left):])
	s.order = left
}

func (s *session) all() []Part {
	out := make([]Part, len(s.order))
	for i, k := range s.order {
		out[i] = k.Part
	}
	return out
}

// Tell takes in what became of the partitions that Next gave for epoch, in their
// order, and says of which the client must be told. Partitions with records go to
// the end, so that each comes first in its turn. false where the session has gone
// on or ended meanwhile.
func (c *Cache) Tell(id, epoch int32, news []News, tell []bool) bool {
	s := c.sessions[id]
	if s == nil || len(news) != len(s.order) || s.next != epoch+1 && (epoch != 1<<31-1 || s.next != 1) {
		return false
	}
	first, last := make([]*kept, 0, len(news)), []*kept(nil)
	for i, n := range news {
		k := s.order[i]
		tell[i] = n.Data || n.Other || n.Committed != k.committed || n.Start != k.start
		k.committed, k.start = n.Committed, n.Start
		if n.Data {
			last = append(last, k)
		} else {
			first = append(first, k)
		}
	}
	if len(last) > 0 {
		s.order = append(first, last...)
	}
	return true
}

// Has says whether a session is there: whether its client is to name it again.
func (c *Cache) Has(id int32) bool { return c.sessions[id] != nil }
