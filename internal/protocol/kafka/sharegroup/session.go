package sharegroup

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
)

// Place names a partition.
type Place struct {
	Topic [16]byte
	Index int32
}

// member names a member of a group.
type member struct{ group, id string }

// session is what a member fetches from this node. It ends with the connection on which it began, and what the
// member has returns to its group.
type session struct {
	member
	owner any   // the connection
	next  int32 // the epoch of the request that is to come
	parts []Place
	tell  map[Place]bool // the answer must name these, even if there is nothing to say
}

// placesMax bounds the partitions of all sessions together.
const placesMax = 500_000

// Begin opens a member's session, in the place of one that it has.
func (s *Shares) Begin(group, id string, owner any, parts []Place) Code {
	s.mu.Lock()
	defer s.unlockLater()
	m := member{group, id}
	x := &session{member: m, owner: owner, next: 1, parts: unique(parts), tell: map[Place]bool{}}
	old := s.sessions[m]
	had := 0
	if old != nil {
		had = len(old.parts)
	}
	if old == nil && len(s.sessions) >= s.cfg.SessionsMax || s.places-had+len(x.parts) > placesMax {
		return errcode.ShareSessionLimitReached
	}
	if old == nil {
		s.groups[group]++
	}
	s.places += len(x.parts) - had
	s.sessions[m] = x
	return errcode.None
}

func unique(ps []Place) []Place {
	var out []Place
	seen := make(map[Place]bool, len(ps))
	for _, p := range ps {
		if !seen[p] {
			seen[p] = true
			out = append(out, p)
		}
	}
	return out
}

// Next takes in a session's next fetch, and returns all partitions that it is about: each in its turn first.
func (s *Shares) Next(group, id string, epoch int32, add, forget []Place) ([]Place, Code) {
	s.mu.Lock()
	defer s.unlockLater()
	x, code := s.step(group, id, epoch)
	if code != errcode.None {
		return nil, code
	}
	had, before := make(map[Place]bool, len(x.parts)), len(x.parts)
	for _, p := range x.parts {
		had[p] = true
	}
	for _, p := range add {
		if !had[p] {
			had[p], x.tell[p] = true, true
			x.parts = append(x.parts, p)
		}
	}
	if len(forget) > 0 {
		s.memberLeft(group)
	}
	for _, p := range forget {
		if had[p] {
			delete(had, p)
			delete(x.tell, p)
		}
	}
	x.parts = slices.DeleteFunc(x.parts, func(p Place) bool { return !had[p] })
	if s.places += len(x.parts) - before; s.places > placesMax {
		s.end(x)
		return nil, errcode.ShareSessionLimitReached
	}
	if len(x.parts) == 0 {
		return nil, errcode.None
	}
	first := int(epoch) % len(x.parts)
	return append(slices.Clone(x.parts[first:]), x.parts[:first]...), errcode.None
}

// Step takes in a request of a session that only acknowledges.
func (s *Shares) Step(group, id string, epoch int32) Code {
	s.mu.Lock()
	defer s.mu.Unlock()
	if epoch == 0 {
		return errcode.InvalidShareSessionEpoch
	}
	if epoch < 0 {
		if s.sessions[member{group, id}] == nil {
			return errcode.ShareSessionNotFound
		}
		return errcode.None
	}
	_, code := s.step(group, id, epoch)
	return code
}

func (s *Shares) step(group, id string, epoch int32) (*session, Code) {
	x := s.sessions[member{group, id}]
	switch {
	case x == nil:
		return nil, errcode.ShareSessionNotFound
	case x.next != epoch:
		return nil, errcode.InvalidShareSessionEpoch
	}
	if x.next++; x.next <= 0 {
		x.next = 1
	}
	return x, errcode.None
}

// Tells reports whether a session's answer must name a partition of which there is no news, because the client
// has just added it, or heard an error last time.
func (s *Shares) Tells(group, id string, p Place, failed bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.sessions[member{group, id}]
	if x == nil {
		return true
	}
	tells := x.tell[p]
	delete(x.tell, p)
	if failed {
		x.tell[p] = true
	}
	return tells || failed
}

// End closes a member's session: what it has returns to the group.
func (s *Shares) End(group, id string) Code {
	s.mu.Lock()
	defer s.unlockLater()
	x := s.sessions[member{group, id}]
	if x == nil {
		return errcode.ShareSessionNotFound
	}
	s.end(x)
	return errcode.None
}

// Closed ends the sessions that began on a connection.
func (s *Shares) Closed(owner any) {
	s.mu.Lock()
	defer s.unlockLater()
	var owned []*session
	for _, x := range s.sessions {
		if x.owner == owner {
			owned = append(owned, x)
		}
	}
	slices.SortFunc(owned, byMember)
	for _, x := range owned {
		s.end(x)
	}
}

func byMember(x, y *session) int {
	return cmp.Or(cmp.Compare(x.group, y.group), cmp.Compare(x.id, y.id))
}

func (s *Shares) end(x *session) {
	delete(s.sessions, x.member)
	s.places -= len(x.parts)
	s.memberLeft(x.group)
	if s.groups[x.group]--; s.groups[x.group] == 0 {
		delete(s.groups, x.group)
	}
	for _, p := range slices.Clone(s.byGroup[x.group]) {
		for _, f := range p.waiting {
			if f.Member == x.id {
				s.finish(f)
			}
		}
		if p.records != nil {
			p.exemptIfStalled(s.cfg.Now().Mono)
			p.records.Release(x.id)
			s.moved(p)
		}
		s.forget(p)
	}
}

// lockUntil returns when a lock of a group expires that begins now.
func (s *Shares) lockUntil(group string) core.Time {
	return s.cfg.Now().Mono + s.cfg.Group(group).Lock
}
