package sharegroup

import (
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/sharegroup/inflight"
	"trine/internal/protocol/kafka/sharegroup/store"
)

// Acknowledge takes in what a member made of records of one partition. done is called once that is stored.
func (s *Shares) Acknowledge(group, id string, at Place, as []inflight.Acknowledgement, renews bool, done func(Code)) {
	s.mu.Lock()
	defer s.unlockLater()
	code := errcode.None
	var change uint64
	p := s.parts[store.Key{Group: group, Topic: at.Topic, Partition: at.Index}]
	switch {
	case inflight.Check(as, renews) != inflight.OK:
		code = errcode.InvalidRequest
	case len(as) == 0:
	case p == nil || p.records == nil:
		code = errcode.UnknownTopicOrPartition
	case renews && s.cfg.Group(group).NoRenewal && slices.ContainsFunc(as, hasRenewal):
		code = errcode.InvalidRecordState
	default:
		s.tick(p)
		var f inflight.Fault
		change, f = p.records.Acknowledge(id, as, s.lockUntil(group))
		code = codeOfFault(f)
	}
	if change == 0 {
		s.after(func() { done(code) })
	} else {
		p.acks = append(p.acks, acknowledged{change, s.cfg.Now().Mono, done})
	}
	if p != nil && p.records != nil {
		s.tick(p)
		s.moved(p)
	}
}

func hasRenewal(a inflight.Acknowledgement) bool { return slices.Contains(a.Types, inflight.Renew) }

func codeOfFault(f inflight.Fault) Code {
	switch f {
	case inflight.Invalid:
		return errcode.InvalidRequest
	case inflight.NotHolding:
		return errcode.InvalidRecordState
	}
	return errcode.None
}

// LockMs returns for how long members of a group have a record, in milliseconds.
func (s *Shares) LockMs(group string) int32 {
	return int32(s.cfg.Group(group).Lock / core.Millisecond)
}
