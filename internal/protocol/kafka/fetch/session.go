package fetch

import (
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/fetchsession"
	"trine/internal/protocol/kafka/wire"
)

// openSession sets f.partitions to those of the request and of its fetch session. It reports false if the session is
// invalid, and then sets f.code.
func (f *request) openSession() bool {
	s, params := f.service, &f.params
	s.mu.Lock()
	defer s.mu.Unlock()
	if params.Epoch == wire.EpochWithout || params.Epoch == wire.EpochFirst {
		s.sessions.End(params.Session)
		params.Session = 0
		f.setPartitions(params.Parts)
		return true
	}
	all, fault := s.sessions.Next(f.Now().Mono, params.Session, params.Epoch, f.Version >= topicIDsFrom, params.Parts, params.Gone)
	switch fault {
	case fetchsession.OK:
		if !s.sessions.Has(params.Session) {
			params.Session, params.Epoch = 0, wire.EpochWithout
		}
		f.setPartitions(all)
		return true
	case fetchsession.NotFound:
		f.code = errcode.FetchSessionIDNotFound
	case fetchsession.InvalidEpoch:
		f.code = errcode.InvalidFetchSessionEpoch
	case fetchsession.InvalidKey:
		f.code = errcode.FetchSessionTopicIDError
	}
	params.Session = 0
	return false
}

func (f *request) setPartitions(parts []fetchsession.Part) {
	f.partitions = make([]partition, len(parts))
	for i := range parts {
		f.partitions[i].Part = parts[i]
	}
}

// updateSession creates the session that the client has asked for. In an existing session, it removes the unchanged
// partitions from the response.
func (f *request) updateSession() {
	states := make([]fetchsession.News, len(f.partitions))
	for i := range f.partitions {
		states[i] = fetchsession.News{Committed: -1, Start: -1, Other: true}
		if p := &f.partitions[i]; p.code == errcode.None {
			states[i] = fetchsession.News{Committed: p.result.Committed, Start: p.result.Start, Data: len(p.result.Batches) > 0,
				Other: p.result.Diverging != nil || p.preferred != 0}
		}
	}
	s, params := f.service, &f.params
	s.mu.Lock()
	defer s.mu.Unlock()
	if params.Epoch == wire.EpochFirst {
		params.Session = s.sessions.Open(f.Now().Mono, s.Node.NewID(), f.Version >= topicIDsFrom, params.Parts, states)
		return
	}
	changed := make([]bool, len(f.partitions))
	if !s.sessions.Tell(params.Session, params.Epoch, states, changed) {
		f.code = errcode.InvalidFetchSessionEpoch
		return
	}
	kept := f.partitions[:0]
	for i := range f.partitions {
		if changed[i] {
			kept = append(kept, f.partitions[i])
		}
	}
	f.partitions = kept
}
